package rehearsal

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// everything is a line with every key, as WriteCall writes it.
const everything = `{"function":"shop/cart","id":"a<b","time":"2026-03-01T10:00:04.000123Z","took":"1.5ms","protocol":"2.x","outcome":"answered","note":"n",` +
	`"masked":true,"omitted":true,"partial":true,` +
	`"states":[{"state":"total","type":"io.statefun.types/int","value":12},{"state":"unset","value":null},{"state":"raw","type":"a/b","bytes":"/wA="}],` +
	`"inputs":[{"origin":{"topic":"orders","partition":3,"offset":1207},"type":"shop/Order","value":{"tea": 1},` +
	`"headers":[{"key":"null","value":null},{"key":"empty","value":""}]},{"caller":{"function":"shop/pay","id":"7"},"type":"shop/Ping","value":null}],` +
	`"writes":[{"state":"total","type":"io.statefun.types/int","value":0},{"state":"raw","delete":true}],` +
	`"messages":[{"function":"shop/stock","id":"tea","type":"io.statefun.types/string","value":"12"},{"function":"a/b","id":"c","encoded":"CgNhL2IQAUgB"}],` +
	`"delayed":[{"cancel":"t"},{"function":"shop/cart","id":"ada","delay":"1m30s","token":"t","type":"io.statefun.types/double","value":"NaN"},{"forget":true}],` +
	`"records":[{"egress":"shop/out","topic":"mails","key":"ada","value":{"to":"ada"},"headers":[{"key":"h","value":"v"}]},` +
	`{"egress":"shop/out","type":"statefun.kafka/Tombstone","topic":"rows","key":"ada","value":""},` +
	`{"egress":"shop/http","type":"a/request","value":"text"}]}`

func readAll(text string) (calls []*recording.Call, err error) {
	for r := NewReader(strings.NewReader(text)); ; {
		c, err := r.Next()
		if errors.Is(err, io.EOF) {
			return calls, nil
		}
		if err != nil {
			return calls, err
		}
		calls = append(calls, c)
	}
}

func mustRead(t *testing.T, line string) *recording.Call {
	t.Helper()
	calls, err := readAll(line)
	if err != nil || len(calls) != 1 {
		t.Fatalf("%d calls and %v of %s", len(calls), err, line)
	}
	return calls[0]
}

func written(t *testing.T, c *recording.Call) string {
	t.Helper()
	var b bytes.Buffer
	if err := WriteCall(&b, c); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestALineIsWrittenAsItWasRead(t *testing.T) {
	c := mustRead(t, everything)
	entry := c.Entry()
	stored, err := entry.Call()
	if err != nil {
		t.Fatal(err)
	}
	if got := written(t, &stored); got != everything+"\n" {
		t.Errorf("got\n%swant\n%s", got, everything)
	}
	_, r, _ := kafkaRecord(c.Answer.Egresses[0].Argument)
	want := protocol.KafkaProducerRecord{Topic: "mails", Key: "ada", Value: []byte(`{"to":"ada"}`), Headers: []protocol.KafkaHeader{{Key: "h", Value: []byte("v")}}}
	if !reflect.DeepEqual(r, want) || !bytes.Equal(c.States[0].Value, protocol.SimpleFixed32(12)) || c.Answer.Delayed[1].Delay != 90*time.Second {
		t.Errorf("the record is %+v, the call %+v", r, c)
	}
}

func TestValuesKeepTheirBytes(t *testing.T) {
	all := []string{"", " ", "null", `"a"`, `{"a": 1}`, "{\n}", " 1", "1 ", "1e3", "true", "\xff", "\u2028<", "\x00", "\x0a\x01\xff", "\x0a\x00", "\x08\x01",
		"\x0d\x00\x00\x00\x00", "\x0d\x01\x00\xc0\x7f", "\x0d\x00\x00\x00\x80", strings.Repeat("[", 9999) + strings.Repeat("]", 9999)}
	for _, typename := range append(protocol.SimpleTypeNames(), "shop/Own") {
		for _, value := range all {
			c := &recording.Call{
				Head: recording.Head{Outcome: recording.Failed}, Target: protocol.Address{Type: protocol.TypeName{Namespace: "a/b", Name: "c"}},
				States: []protocol.StateValue{{Name: "s", Type: typename, Value: []byte(value), Present: true}},
				Inputs: []recording.Input{{Argument: protocol.AppendTypedValue(nil, typename, []byte(value))}},
			}
			if line := written(t, c); !reflect.DeepEqual(mustRead(t, line), c) {
				t.Errorf("%s %.40q does not come back from %.300s", typename, value, line)
			}
		}
	}
}

func TestFilesAsPeopleHaveThem(t *testing.T) {
	const line = `{"Function":"a/b","id":7,"comment":{"by":"é"},"inputs":[{"type":"a/t","value":{"a":1},"bytes":"eyJhIjogMX0="}]}`
	text := "\ufeff" + line + "\r\n\r\n  \n" + line
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{text, utf16} {
		calls, err := readAll(file)
		if err != nil || len(calls) != 2 {
			t.Fatalf("%d calls, %v", len(calls), err)
		}
		if got := written(t, calls[1]); got != `{"function":"a/b","id":"7","outcome":"answered","inputs":[{"type":"a/t","value":{"a": 1}}]}`+"\n" {
			t.Error(got)
		}
	}
}

func TestAWrongLineIsNamedWithItsCause(t *testing.T) {
	with := func(keys string) string { return `{"function":"a/b","id":"c",` + keys + `}` }
	for line, want := range map[string]string{
		`[{}]`:                                 "JSON array",
		`{`:                                    "on one line",
		`PAR1`:                                 `begins with "PAR1"`,
		`{"id":}`:                              "byte 7",
		"{\"id\":\"\xe9\"}":                    "not in UTF-8",
		`{"function":"a/b"}`:                   "the id is missing",
		`{"export":{}}`:                        "write it like shop/cart",
		with(`"state":"total"`):                "no inputs",
		with(`"inputs":{}`):                    "cannot have a JSON object",
		with(`"outcome":"fine"`):               `outcome is "fine"`,
		with(`"inputs":[{"value":1}]`):         "inputs[0]: the type is missing",
		with(`"inputs":[{"type":"a/t"}]`):      "neither value nor bytes",
		with(`"records":[{"egress":"mails"}]`): `records[0]: egress is "mails"`,
		with(`"states":[{"state":"s","type":"a/t","value":"x","bytes":"eQ=="}]`):    "remove bytes if value was changed",
		with(`"writes":[{"state":"s","type":"io.statefun.types/int","value":1.5}]`): "not a valid io.statefun.types/int",
		with(`"delayed":[{"function":"a/b","id":"c","type":"a/t","value":1}]`):      "write it like 1m30s",
	} {
		if _, err := readAll(everything + "\n\n" + line); err == nil || !strings.HasPrefix(err.Error(), "line 3: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want line 3 and %q", line, err, want)
		}
	}
	if _, err := newReader(strings.NewReader(everything), 100).Next(); err == nil || !strings.Contains(err.Error(), "line 1: it is longer than 100 bytes") {
		t.Errorf("a long line: %v", err)
	}
}

// What can be read of a damaged line is a call that is written and read again without a change.
func TestDamagedLines(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"", `"`, "null", "{}", "[]", "-1", ",", `\u0000`, `\ud800`, "\xff", "\n", "/", "1e999", `"bytes":"",`, `"topic":"",`, `"delete":true,`}
	read := 0
	for range 3000 {
		line := everything
		for range 1 + random.IntN(2) {
			at := random.IntN(len(line))
			line = line[:at] + pieces[random.IntN(len(pieces))] + line[min(len(line), at+random.IntN(4)):]
		}
		calls, err := readAll(line)
		if err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Fatalf("%q: %v", line, err)
		}
		for _, c := range calls {
			read++
			if first := written(t, c); written(t, mustRead(t, first)) != first {
				t.Fatalf("%q is written as %s, which is read as something else", line, first)
			}
		}
	}
	if read < 100 {
		t.Errorf("only %d lines could be read", read)
	}
}

func TestAMisspeltListIsNamed(t *testing.T) {
	_, err := NewReader(strings.NewReader(`{"function":"a/f","id":"x","inputs":[{"type":"a/t","value":1}],"write":[]}`)).Next()
	if err == nil || !strings.Contains(err.Error(), `did you mean "writes"`) {
		t.Errorf("%v", err)
	}
}
