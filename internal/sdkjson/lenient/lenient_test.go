package lenient

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

// reads checks that JSON gives a value.
func reads[T any](t *testing.T, text string, want T) {
	t.Helper()
	var got T
	if fault := Unmarshal([]byte(text), &got); fault != nil {
		t.Errorf("%s as %T: %s: %v", text, got, fault.Path(), fault.Err)
	} else if !reflect.DeepEqual(got, want) {
		t.Errorf("%s gives %#v, not %#v", text, got, want)
	}
}

// refuses checks that JSON is refused with a path and a cause that contain a text.
func refuses[T any](t *testing.T, text, want string) {
	t.Helper()
	var got T
	if fault := Unmarshal([]byte(text), &got); fault == nil {
		t.Errorf("%s gives %#v", text, got)
	} else if why := fmt.Sprintf("%s: %v", fault.Path(), fault.Err); !strings.Contains(why, want) {
		t.Errorf("%s as %T is refused with %q, not %q", text, got, why, want)
	}
}

func TestANumberIsReadExactlyOrRefused(t *testing.T) {
	for _, text := range []string{`1200`, `1200.0`, `"1200"`, `1.2e3`, `"1200.00"`, `120000E-2`, "\ufeff 1200\n", `{"long":1200}`} {
		reads(t, text, 1200)
		reads(t, text, float32(1200))
	}
	reads(t, `9007199254740993.0`, int64(1<<53+1))
	reads(t, `"-9223372036854775808"`, int64(math.MinInt64))
	reads(t, `"18446744073709551615"`, uint64(math.MaxUint64))
	reads(t, `["-12",12]`, []*big.Int{big.NewInt(-12), big.NewInt(12)})
	reads(t, `[-0.0,0e99999999999999999999]`, []uint{0, 0})
	for _, text := range []string{`""`, `"007"`, `"+7"`, `" 7"`, `"0x10"`, `"1_000"`, `"1,200"`, `"inf"`, `"null"`, `true`, `[7]`, `{"cents":7}`} {
		refuses[int](t, text, "cannot unmarshal")
		refuses[float64](t, text, "cannot unmarshal")
	}
	for _, text := range []string{`12.5`, `"1200.000000000000000000001"`, `1e-99999999999999999999`} {
		refuses[int](t, text, "is not a whole number")
	}
	for _, text := range []string{`256`, `-1`, `"1e3"`, `1e99999999999999999999`} {
		refuses[uint8](t, text, "does not fit into uint8")
	}
	reads(t, `["19.99","Infinity",-Infinity,0.10000000000000001,123456789012345680000,1180591620717411303424]`,
		[]float64{19.99, math.Inf(1), math.Inf(-1), 0.1, 123456789012345680000, 1 << 70})
	for _, text := range []string{`9007199254740993`, `"9007199254740993"`, `"0.12345678901234567891"`, `1e999`, `"1e-999"`} {
		refuses[float64](t, text, "without rounding")
	}
	refuses[float32](t, `16777217`, "without rounding")
	var nan []float64
	if fault := Unmarshal([]byte(`["NaN", NaN]`), &nan); fault != nil || !math.IsNaN(nan[0]) || !math.IsNaN(nan[1]) {
		t.Errorf("%v %v", nan, fault)
	}
	refuses[[]string](t, `["NaN",NaN]`, "[1]: ")
	refuses[[]any](t, `[NaN]`, "[0]: NaN is not JSON")
	refuses[[]json.RawMessage](t, `[NaN]`, "[0]: ")
	refuses[[]float64](t, `[1NaN]`, "invalid character")
	reads[any](t, `[1,9007199254740993,1e999]`, []any{1.0, json.Number("9007199254740993"), json.Number("1e999")})
}

func TestTheClosestMemberFillsAField(t *testing.T) {
	type tagged struct {
		OrderID int `json:"order_id"`
	}
	type untagged struct{ OrderID int }
	for _, name := range []string{"order_id", "orderId", "OrderID", "order-id", "ORDER_ID", `order\u005fid`} {
		reads(t, `{"@type":"x","`+name+`":7}`, tagged{7})
		reads(t, `{"`+name+`":7}`, untagged{7})
	}
	reads(t, `{"orderId":{"a":[1]},"order_id":7,"ORDER_ID":"x"}`, tagged{7})
	reads(t, `{"orderId":7,"order-id":7}`, tagged{7})
	reads(t, `{"orderId":1,"order-id":2,"order_id":7}`, tagged{7})
	refuses[tagged](t, `{"orderId":1,"order-id":2}`, "orderId: order-id is there too, with another value")
	reads(t, `{"_id":{"$oid":"5f"},"id":"a"}`, struct{ ID string }{"a"})
	reads(t, `{"user_Tags":{"a":1},"UserTags":{"b":2}}`, struct{ UserTags map[string]int }{map[string]int{"b": 2}})

	type user struct{ UserName, Username string }
	reads(t, `{"username":"b","userName":"a"}`, user{"a", "b"})
	reads(t, `{"user_name":"a"}`, user{UserName: "a"})
	refuses[user](t, `{"us_ername":"a"}`, "us_ername: the name fits both UserName and Username")
	refuses[map[string][]tagged](t, `{"a":[{},{"orderId":"x"},{}]}`, "a[1].orderId: json: cannot unmarshal string")
}

func TestOtherSpellingsTakeNothingFromEncodingJSON(t *testing.T) {
	type document struct {
		ID    string   `json:"id"`
		Links []string `json:"links"`
	}
	reads(t, `{"_id":{"$oid":"5f"},"_links":["a",{}]}`, document{})
	reads(t, `{"_id":"5f"}`, document{ID: "5f"})
	type stored struct {
		Key string `json:"_id"`
	}
	reads(t, `[{"id":42},{"id":"a"},{"Id":"b"}]`, []stored{{}, {}, {"b"}})
	refuses[stored](t, `{"_id":42}`, "_id: ")
	type renamed struct {
		Old     int `json:"order_id"`
		OrderID int
	}
	reads(t, `[{"orderId":1},{"orderid":2}]`, []renamed{{OrderID: 1}, {OrderID: 2}})
}

func TestValuesThatComeInPartsAreRead(t *testing.T) {
	day := time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)
	reads(t, `[[2026,2,1],{"year":2026,"month":2,"day":1},[2026,2,1,0,15],[2026,2,1,0,0,1,500]]`,
		[]time.Time{day, day, day.Add(15 * time.Minute), day.Add(time.Second + 500)})
	for _, text := range []string{`[4,12,1]`, `[2026,2,30]`, `[2026,2]`, `[2026,2,1,4]`, `[2026,2,1,0,0,0,1000000000]`, `{"year":0,"month":2,"day":1}`,
		`{"year":2026,"month":2,"day":1,"hours":4}`, `["2026",2,1]`, `1769919300000`} {
		refuses[time.Time](t, text, "is not a time")
	}
	reads(t, `[{"value":"12.30"},{"value":"BM4=","precision":4,"scale":2},{"scale":3,"value":"+w=="},{"scale":-2,"value":"BQ=="}]`,
		[]json.Number{"12.30", "12.30", "-0.005", "5e2"})
	refuses[json.Number](t, `{"value":"BM4="}`, "cannot unmarshal object")
	reads(t, `[[[7,"a"],["8","b"]],[]]`, []map[int]string{{7: "a", 8: "b"}, {}})
	reads(t, `[[{"x":1},[2]]]`, map[struct{ X int }][]int{{1}: {2}})
	for _, text := range []string{`[7,"a"]`, `[[7]]`, `[[7,"a","b"]]`, `[[null,"a"]]`, `[[[7],"a"]]`} {
		refuses[map[any]string](t, text, "[0]: a map is an object, or an array of pairs")
	}
	refuses[map[int]string](t, `[[7,"a"],[8,1]]`, "[1]: json: cannot unmarshal number")
	refuses[int](t, `{"bytes":1024}`, "cannot unmarshal object")
	refuses[int](t, `{"eur.cents":5}`, "cannot unmarshal object")
}

func TestANamedBranchOfAUnionIsRead(t *testing.T) {
	type Size string
	type line struct{ N int }
	reads(t, `[{"boolean":true},null]`, []*bool{new(true), nil})
	reads(t, `[{"Size":"M"},{"shop.Size":"L"},{"string":"S"}]`, []Size{"M", "L", "S"})
	refuses[string](t, `{"Size":"M"}`, "cannot unmarshal object")
	reads(t, `{"string":"192.0.2.1"}`, netip.MustParseAddr("192.0.2.1"))
	reads(t, `[{"array":[{"long":5}]},{ "array": [] },[6]]`, [][]int{{5}, {}, {6}})
	reads(t, `{"map":{"a":{"array":[{"@type":"shop.Line","n":1}]},"map":[]}}`, map[string][]line{"a": {{1}}, "map": {}})
	reads(t, `{"map":[1]}`, map[string][]int{"map": {1}})
	reads(t, `{"map":{"a":null,"b":{"int":1}}}`, map[string]*int{"a": nil, "b": new(1)})
	reads(t, `{"map":{"n":1}}`, map[string]line{"map": {1}})
	reads(t, `{"map":{"a":{"n":1}}}`, struct{ Map map[string]line }{map[string]line{"a": {1}}})
	refuses[[][]int](t, `[{"array":[1],"more":[2]},[3]]`, "[0]: an object that names the branch")
	refuses[[]int](t, `{"array":[1,"x"]}`, "[1]: ")
	refuses[[]int](t, `{}`, "cannot unmarshal object")
}

func TestTimesBytesAndKeysAreReadAsOthersWriteThem(t *testing.T) {
	at := time.Date(2026, 2, 1, 4, 15, 0, 0, time.UTC)
	for _, text := range []string{"2026-02-01T04:15:00.000", "2026-02-01 04:15:00+00:00", "2026-02-01T04:15Z", "2026-02-01T05:45:00.000+0130",
		"2026-02-01T05:15+01:00[Europe/Paris]", "2026-02-01t03:15:00-01"} {
		var got time.Time
		if fault := Unmarshal([]byte(`"`+text+`"`), &got); fault != nil || !got.Equal(at) {
			t.Errorf("%s gives %s, %v", text, got, fault)
		}
	}
	reads(t, `"2026-02-01"`, at.Truncate(24*time.Hour))
	for _, text := range []string{`1769919300`, `"01/02/2026"`, `"2026-02-30"`, `"2026-02-01T04:15[Europe/Paris]"`, `""`} {
		refuses[time.Time](t, text, "")
	}
	reads(t, `["-1.500s","PT1H0.5S",5,"04:15:00.250"]`, []time.Duration{-1500 * time.Millisecond, time.Hour + time.Second/2, 5, 255*time.Minute + time.Second/4})
	reads(t, `["P1D","-P1DT30S","PT-6H-3M","04:15"]`, []time.Duration{24 * time.Hour, -24*time.Hour - 30*time.Second, -363 * time.Minute, 255 * time.Minute})
	reads(t, `["26:30:00","-1.02:00:00.0000001","-00:01:30","-1 day, 23:58:30","2 days, 1:00:00","P0Y0M1DT0H0M0S"]`,
		[]time.Duration{1590 * time.Minute, -26*time.Hour - 100, -90 * time.Second, -90 * time.Second, 49 * time.Hour, 24 * time.Hour})
	reads(t, `["-PT9223372036.854775808S","PT9223372036.854775807S","-PT-1H5M"]`, []time.Duration{math.MinInt64, math.MaxInt64, 55 * time.Minute})
	for _, text := range []string{`"-PT9223372036.854775809S"`, `"-PT-9223372036.854775808S"`, `"-PT1H9223372036S"`,
		`"1:60:00"`, `"999999.00:00:00"`, `"P1Y0M1D"`, `"315576000000s"`, `"PT"`, `"P1M"`, `1.5`, `5.000000000`, `"P106751DT24H"`, `"P999999D"`} {
		refuses[time.Duration](t, text, "")
	}
	reads(t, `["+/8=","+/8","-_8=","-_8",[251,255],{"bytes":"+/8="}]`, [][]byte{{251, 255}, {251, 255}, {251, 255}, {251, 255}, {251, 255}, {251, 255}})
	reads(t, `"aGk="`, [2]byte{'h', 'i'})
	refuses[[3]byte](t, `"aGk="`, "it has 2 bytes, not 3")
	refuses[[]byte](t, `{"string":"aGk="}`, "cannot unmarshal object")
	refuses[string](t, `{"bytes":"aGk="}`, "cannot unmarshal object")
	reads(t, `[{"string":"NEW"},{"com.shop.Size":"M"}]`, []string{"NEW", "M"})
	reads(t, `[{"map":{"map":5}},{"map":5}]`, []map[string]int{{"map": 5}, {"map": 5}})
	reads(t, `{"true":"1"}`, map[bool]int{true: 1})
	refuses[map[int8]int](t, `{"300":1}`, "300: the name is no key of type int8")
	refuses[struct{ Name string }](t, "{\"name\":\"m\xfcller\"}", "name: the text is not UTF-8")
	for _, text := range []string{`"\ud83d"`, `"\ude00\ud83d"`, `"\ud83d\u0041"`, `"\ud83d\\ude00"`} {
		refuses[string](t, text, "half of a surrogate pair")
	}
}

type (
	Inner struct {
		Shadowed, Promoted int
		Twice              int
	}
	Other struct {
		Twice  int
		Tagged int `json:"Promoted"`
	}
	hidden struct{ Visible int }
	loud   string
	sink   struct {
		Inner
		*Other
		hidden
		Shadowed string
		Ignored  int      `json:"-"`
		Dash     int      `json:"-,"`   //nolint:staticcheck // encoding/json takes this tag
		Odd      int      `json:"a\\b"` //nolint:staticcheck // encoding/json ignores this name
		Count    int64    `json:"count,omitempty,string"`
		Maybe    *float64 `json:",string"`
		Text     string   `json:",string"`
		Flag     bool     `json:",string"`
		Raw      json.RawMessage
		Any      any
		Number   json.Number
		Loud     loud
		Big      *big.Int
		Addr     netip.Addr
		ByAddr   map[netip.Addr]uint8
		ByInt    map[int]*string
		At       *time.Time
		Pair     [2]int
		Data     []byte
		Next     []sink
		Unnamed  struct{ time.Time }
	}
)

func (l *loud) UnmarshalJSON(text []byte) error {
	*l = loud(strings.ToUpper(string(text)))
	return nil
}

var sinks = []string{
	`{"Shadowed":"s","Promoted":1,"Twice":2,"Visible":3,"Ignored":4,"-":5,"Odd":6,"count":"007","Maybe":"1.5","Text":"\"t\"","Flag":"true"}`,
	`{"Raw": [1, {"a" : "]"}] ,"Any":{"a":[1.5,null,true,"\ud83d\ude00\n\\",{},[]]},"Number":12.50,"Loud":null,"Big":123456789012345678901234567890}`,
	`{"Addr":"192.0.2.1","ByAddr":{"192.0.2.2":1},"ByInt":{"-1":null,"2":"\/"},"At":"2026-02-01T04:15:00Z","Pair":[1,2,3],"Data":"","Unnamed":{}}`,
	`{"Next":[{"Next":[]},null,{"Next":null,"Maybe":"null","Raw":null,"Pair":[1],"Number":"1e3"}],"count":null,"Any":1,"Any":null,"Loud":{"a":"b"}}`,
	`null`,
}

func TestWhatEncodingJSONReadsStaysTheSame(t *testing.T) {
	for _, text := range sinks {
		var want sink
		if err := json.Unmarshal([]byte(text), &want); err != nil {
			t.Fatal(err)
		}
		reads(t, text, want)
	}
	reads(t, `{"count":7,"Maybe":1.5,"Flag":true}`, sink{Count: 7, Flag: true, Maybe: new(1.5)})
}

// A fault at the bottom of a deep value, and members that give way to closer ones, must not make any part of the JSON be read again.
func TestEachValueIsReadOnce(t *testing.T) {
	type node struct {
		NextNode *node
		Leaf     counted
		N        int
	}
	const depth = 5000
	timesCounted = 0
	text := strings.Repeat(`{"leaf":1,"next_node":`, depth) + `{"n":"x"}` + strings.Repeat("}", depth)
	refuses[node](t, text, "next_node.n: ")
	if timesCounted != depth {
		t.Errorf("%d values were read %d times", depth, timesCounted)
	}
}

type counted struct{}

var timesCounted int

func (*counted) UnmarshalJSON([]byte) error {
	timesCounted++
	return nil
}

func BenchmarkUnmarshal(b *testing.B) {
	type order struct {
		OrderID string `json:"order_id"`
		Cents   int64  `json:"cents"`
		Paid    bool   `json:"paid"`
		At      time.Time
		Note    string `json:"note"`
		Extra   any    `json:"extra"`
		Items   []struct {
			SKU   string  `json:"sku"`
			Price float64 `json:"price"`
		} `json:"items"`
	}
	for name, text := range map[string]string{
		"small":   `{"order_id":"o-1234","cents":1200}`,
		"usual":   `{"order_id":"o-1234","cents":1200,"paid":true,"at":"2026-02-01T04:15:00Z","unused":{"a":[1,2]},"items":[{"sku":"tea","price":3.5},{"sku":"milk","price":1.25}]}`,
		"escapes": `{"order_id":"m\u00fcller","note":"` + strings.Repeat(`Gr\u00fc\u00dfe aus der Stadt\n`, 8) + `"}`,
		"any":     `{"extra":{"a":[1,2.5,"three"],"b":{"c":null,"d":"text"}}}`,
	} {
		src := []byte(text)
		b.Run(name+"/encoding-json", func(b *testing.B) {
			for b.Loop() {
				_ = json.Unmarshal(src, new(order))
			}
		})
		b.Run(name+"/lenient", func(b *testing.B) {
			for b.Loop() {
				Unmarshal(src, new(order))
			}
		})
	}
}
