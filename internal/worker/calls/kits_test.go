package calls

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A kitCase is one effect of an answer, from the table that the Python test kit is tested with too.
type kitCase struct {
	State, Message, Timer, Record *filling
	Request, Web                  string // JSON, in which PAD stands for Pad letters
	To, Topic                     string
	ID, Token, Pad                int // lengths
	Timestamp                     int64
	Deployment                    statefuntest.Deployment
	Refused                       string // a part of the reason; empty if the answer is taken
}

// A filling is so many bytes that cannot be compressed, and so many that can. All of them may be repeated.
type filling struct{ Noise, Zeros, Repeats int }

func (f *filling) bytes() []byte {
	b := make([]byte, f.Noise+f.Zeros)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b[:f.Noise]) // never fails
	return bytes.Repeat(b, 1+f.Repeats)
}

var (
	kitBytes = statefun.Bytes("test/v")
	kitState = statefun.ValueOf("s", kitBytes)
)

func (k *kitCase) invoke(ctx *statefun.Context, _ statefun.Message) error {
	to := statefun.TypeName(cmp.Or(k.To, "test/other")).At("i" + strings.Repeat("d", k.ID))
	switch {
	case k.State != nil:
		kitState.Set(ctx, k.State.bytes())
	case k.Message != nil && k.To == "test/f" && ctx.Self() == to: // else it would send to itself for ever
	case k.Message != nil:
		ctx.Send(to, kitBytes.Of(k.Message.bytes()))
	case k.Timer != nil:
		ctx.SendAfterWithToken(time.Second, to, kitBytes.Of(k.Timer.bytes()), "t"+strings.Repeat("t", k.Token))
	case k.Record != nil:
		ctx.Egress("test/out", statefun.KafkaRecord{Topic: cmp.Or(k.Topic, "out"), Key: "k", Value: k.Record.bytes(),
			Headers: []statefun.Header{{Key: "h", Value: []byte("vv")}}, Timestamp: time.UnixMilli(k.Timestamp)})
	case k.Web != "":
		ctx.Send(statefun.TypeName("statefun.http/7").At("ada"), statefun.Encoded(httpout.AnswerType, []byte(k.Web)))
	default:
		ctx.Egress("test/out", statefun.Encoded(httpout.RequestType, []byte(strings.Replace(k.Request, "PAD", strings.Repeat("a", k.Pad), 1))))
	}
	return nil
}

// module has the egresses of the deployment, or the one that the case needs.
func (k *kitCase) module() *module.Module {
	m, d := testModule(), k.Deployment
	if d.Egresses == nil && k.Record != nil {
		d.Egresses = []statefun.TypeName{"test/out"}
	} else if d.Services == nil {
		d.Services = []statefun.TypeName{"test/out"}
	}
	m.Egresses = nil
	for _, id := range d.Egresses {
		e := module.Egress{ID: protocol.SplitTypeName(string(id))}
		if d.OutputBytes > 0 {
			e.Properties = []module.Property{{Key: "max.request.size", Value: strconv.Itoa(d.OutputBytes)}}
		}
		m.Egresses = append(m.Egresses, e)
	}
	for _, id := range d.Services {
		e := module.HTTPEgress{ID: protocol.SplitTypeName(string(id)), KeyHeader: cmp.Or(d.KeyHeader, "Idempotency-Key")}
		for _, name := range d.ServiceHeaders {
			e.Headers = append(e.Headers, module.HTTPHeader{Name: name})
		}
		m.HTTPEgresses = append(m.HTTPEgresses, e)
	}
	return m
}

// byWorker is the error of the worker's own checks for the answer of a function.
func (k *kitCase) byWorker(t *testing.T, f statefun.Function) error {
	handler, err := statefun.NewHandler(f)
	if err != nil {
		t.Fatal(err)
	}
	m := k.module()
	b := newBench(t, m, invoker.NewInProcess(&m.Endpoints[0], statefun.InProcess(handler), invoker.Shared{}))
	b.Catalog.Learn(cmp.Or(k.Topic, "out"), egress.Facts{ID: [16]byte{1}, Partitions: 1}, time.Now())
	b.task.Registry.Declare(functionAt("").Type, []protocol.StateSpec{{Name: "s", Type: "test/v"}})
	patterns := []string{"test/f"}
	for _, name := range k.Deployment.Functions {
		patterns = append(patterns, string(name))
	}
	b.Sizes = recordsize.New(recordsize.Config{RecordBytes: cmp.Or(k.Deployment.RecordBytes, 1_048_588+topics.EnvelopeBytes),
		Describe: func(context.Context, ...string) (map[string]map[string]string, error) { return nil, nil }})
	b.Serves = func(fn protocol.TypeName) (*module.Endpoint, bool) {
		return &m.Endpoints[0], k.Deployment.Functions == nil || protocol.MatchesAny(patterns, fn.String())
	}
	b.call(b.begin("ada"))
	a := b.next()
	if b.CheckLarge(a) {
		a = b.next()
	}
	return a.Err
}

// The answers to web clients are checked later, so package httpin has the worker's side of those cases.
func TestTheKitRefusesWhatTheWorkerRefuses(t *testing.T) {
	text, err := os.ReadFile("../../../statefun/statefuntest/testdata/refusals.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []kitCase
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&cases); err != nil || len(cases) == 0 {
		t.Fatalf("%d cases: %v", len(cases), err)
	}
	for i, k := range cases {
		f := statefun.Function{Type: "test/f", States: []statefun.State{kitState}, Invoke: k.invoke}
		kit := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Deployed(k.Deployment))
		verdicts := map[string]error{"the kit": kit.Try(f.Type.At("ada"), kitBytes.Of(nil))}
		if k.Web == "" {
			verdicts["the worker"] = k.byWorker(t, f)
		}
		for who, err := range verdicts {
			if (err != nil) != (k.Refused != "") || !strings.Contains(fmt.Sprint(err), k.Refused) {
				t.Errorf("line %d: %s says %.300v, want %q", i+2, who, err, k.Refused)
			}
		}
	}
}
