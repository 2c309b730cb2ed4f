package record

import (
	"bytes"
	"fmt"
	"strconv"
	"time"
)

// OrderSchema has 20 fields of the usual kinds, in Avro.
const OrderSchema = `{"type":"record","name":"Order","namespace":"bench","fields":[
	{"name":"seq","type":"long"},{"name":"customer","type":"string"},{"name":"email","type":"string"},{"name":"account","type":"long"},
	{"name":"items","type":"int"},{"name":"points","type":"int"},{"name":"weight","type":"double"},{"name":"discount","type":"double"},
	{"name":"gift","type":"boolean"},{"name":"express","type":"boolean"},{"name":"note","type":["null","string"]},{"name":"coupon","type":["null","string"]},
	{"name":"placed","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"due","type":{"type":"long","logicalType":"timestamp-millis"}},
	{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
	{"name":"tax","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
	{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},
	{"name":"channel","type":{"type":"enum","name":"Channel","symbols":["WEB","SHOP"]}},
	{"name":"city","type":"string"},{"name":"street","type":"string"}]}`

// What stands before and behind the number of an order.
const (
	orderHead = `{"seq":`
	orderTail = `,"customer":"customer-4711","email":"ada@example.com","account":1700000000000,"items":3,"points":420,"weight":3.25,"discount":0.15,` +
		`"gift":false,"express":true,"note":"ring twice","coupon":"WINTER","placed":"2026-02-01T04:15:00.000Z","due":"2026-02-03T12:00:00.000Z",` +
		`"total":"1234.56","tax":"197.11","state":"PAID","channel":"WEB","city":"Berlin","street":"Unter den Linden 1"}`
)

// Order returns input number seq as JSON of OrderSchema.
func Order(seq uint64) []byte {
	return append(strconv.AppendUint([]byte(orderHead), seq, 10), orderTail...)
}

// idHead begins an order that has its id in a field.
const idHead = `{"id":"`

// OrderWithID returns Order with one more field, id.
func OrderWithID(seq uint64, id string) []byte {
	return append([]byte(idHead+id+`",`), Order(seq)[1:]...)
}

// OfOrder gives the value with the number of an order, and checks all other bytes of that. It parses no JSON, so that the function's time does
// not hide the worker's.
func OfOrder(order []byte) ([]byte, error) {
	rest, head := bytes.CutPrefix(order, []byte(orderHead))
	if bytes.HasPrefix(order, []byte(idHead)) {
		_, rest, head = bytes.Cut(order, []byte(orderHead[1:]))
	}
	digits, tail := bytes.CutSuffix(rest, []byte(orderTail))
	if !head || !tail {
		return nil, fmt.Errorf("%.500q is no order of the benchmark", order)
	}
	seq, err := strconv.ParseUint(string(digits), 10, 64)
	return New(seq, time.Unix(0, 0)), err
}
