package load

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"

	own "github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
)

// Request is what a function sends to an HTTP egress about one of its entries.
type Request struct {
	Path string        `json:"path"`
	JSON history.Entry `json:"json"`
	Tag  Question      `json:"tag"`
}

// Question names a request: the address that made it, and the number of the entry that it is about.
type Question struct {
	Address string `json:"address"`
	Seq     int64  `json:"seq"`
}

// Answer is what a function gets for a request.
type Answer struct {
	Tag    Question `json:"tag"`
	Status int      `json:"status"`
	Text   string   `json:"text"`
	Error  string   `json:"error"`
}

// Reply is what a function writes to the egress topic about an answer, beside its entries.
type Reply struct {
	To string `json:"to"` // the address that got it
	Answer
}

// replyRecord is the value of its record. An entry has no such key.
type replyRecord struct {
	Reply *Reply `json:"reply"`
}

const (
	requestName = "statefun.http/Request"
	answerName  = "statefun.http/Answer"
)

var (
	requestType = statefun.MakeJsonType(statefun.TypeNameFrom(requestName))
	answerType  = statefun.MakeJsonType(statefun.TypeNameFrom(answerName))
	requests    = own.JSON[Request](requestName)
	answers     = own.JSON[Answer](answerName)
)

// askedOneIn is how many entries of an address there are to one that it also sends to the service.
const askedOneIn = 3

// Asks tells whether a function that has a service sends it a request about an entry.
func Asks(e history.Entry) bool { return e.Seq%askedOneIn == 0 }

func requestAbout(e history.Entry) Request {
	return Request{Path: "entries", JSON: e, Tag: Question{Address: e.Address, Seq: e.Seq}}
}

// writeAnswer writes down what the service has answered.
func (f Functions) writeAnswer(ctx statefun.Context, message statefun.Message) error {
	r := Reply{To: ctx.Self().FunctionType.GetType() + "/" + ctx.Self().Id}
	if err := message.As(answerType, &r.Answer); err != nil {
		return fmt.Errorf("read an answer of the service: %w", err)
	}
	ctx.SendEgress(statefun.KafkaEgressBuilder{
		Target: statefun.TypeNameFrom(f.Egress), Topic: f.Topic, Key: r.To, Value: replyRecord{&r}, ValueType: commandType,
	})
	return nil
}

// noteAnswer does the same in the process.
func (f Functions) noteAnswer(ctx *own.Context, m own.Message) error {
	answer, err := answers.From(m)
	if err != nil {
		return err
	}
	_, name, _ := strings.Cut(string(ctx.Self().Type), "/")
	r := Reply{To: name + "/" + ctx.Self().ID, Answer: answer}
	text, err := json.Marshal(replyRecord{&r})
	if err != nil {
		return fmt.Errorf("encode a reply: %w", err)
	}
	ctx.Egress(own.TypeName(f.Egress), own.KafkaRecord{Topic: f.Topic, Key: r.To, Value: text})
	return nil
}
