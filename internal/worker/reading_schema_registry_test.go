package worker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// registryLab is a lab whose module has a schema registry that the test can take away.
type registryLab struct {
	*lab
	registry *srfake.Registry
	status   atomic.Int32 // with which it answers everything; 0: it works
}

const (
	readsSchemas  = "      targets: [test/f]\n      keyFormat: registry\n      valueFormat: registry"
	writesSchemas = "  id: test/out\n  valueFormat: registry"
	noteSchema    = `{"type":"record","name":"Note","fields":[{"name":"text","type":"string"}]}`
)

func newRegistryLab(t *testing.T, f script, lines ...string) *registryLab {
	t.Helper()
	l := &registryLab{registry: srfake.NewRegistry()}
	server := memnet.NewServer(l.registry.Handler())
	t.Cleanup(server.Close)
	l.registry.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		status := l.status.Load()
		if status != 0 {
			w.WriteHeader(int(status))
		}
		return status != 0
	})
	l.lab = newLab(t, setting{module: replaced(lines...) + "---\nkind: statefun-kafka.v1/registry\nspec: {url: \"" + server.URL + "\"}\n"}, f)
	return l
}

func (l *registryLab) register(subject, schema string) int {
	l.t.Helper()
	id, _, err := l.registry.RegisterSchema(subject, sr.Schema{Schema: schema})
	if err != nil {
		l.t.Fatal(err)
	}
	return id
}

// avroText is a string, or a record with one, behind the id of a schema.
func avroText(schema int, text string) string {
	return string(binary.AppendVarint(schemas.AppendPrefix(nil, uint32(schema)), int64(len(text)))) + text
}

// The first record with a new schema stops its partition only. What lies behind it is not overtaken, lost or doubled, by a crash either.
func TestOnlyThePartitionWaitsWhoseSchemaTheRegistryDoesNotGive(t *testing.T) {
	virtual.Test(t, testOnlyThePartitionWaitsWhoseSchemaTheRegistryDoesNotGive)
}

func testOnlyThePartitionWaitsWhoseSchemaTheRegistryDoesNotGive(t *testing.T) {
	l := newRegistryLab(t, echo, "      targets: [test/f]", readsSchemas)
	text, record := l.register("a", `"string"`), l.register("b", `{"type":"record","name":"Key","fields":[{"name":"id","type":"string"}]}`)
	here, there := idIn(0, 2, 0), idIn(1, 2, 0)
	l.up()
	l.put("in", 0, avroText(text, here), avroText(text, "a"))
	l.expect(here, `1:"a"`)

	l.status.Store(http.StatusUnauthorized)
	records, want := []*kgo.Record{}, []string{`1:"a"`}
	for i := range 300 { // in one batch, whose second half needs the other schema now and then
		key := text
		if i >= 150 && i%10 == 0 {
			key = record
		}
		records = append(records, &kgo.Record{Topic: "in", Key: []byte(avroText(key, here)), Value: []byte(avroText(text, fmt.Sprint(i)))})
		want = append(want, fmt.Sprintf(`%d:"%d"`, i+2, i))
	}
	if err := l.manual.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	waits := func(schema int) {
		t.Helper()
		l.until("readiness names the partition", func() bool {
			why := fmt.Sprint(l.worker.Ready())
			return strings.Contains(why, "topic in partition 0") && strings.Contains(why, fmt.Sprintf("schema %d is needed", schema)) && strings.Contains(why, "401")
		})
	}
	waits(record)
	l.put("in", 1, avroText(text, there), avroText(text, "b"))
	l.expect(there, `1:"b"`)
	l.expect(here, want[:151]...)
	l.until("the wait is counted", func() bool { return l.metric("statefun_source_waiting_seconds_total", "reason", "schema") > 0 })

	l.kill()
	l.start()
	waits(record)
	l.status.Store(0)
	l.expect(here, want...)
	l.until("the worker is ready", func() bool { return l.worker.Ready() == nil })
	if letters := l.read("app-dead-letter"); len(letters) > 0 {
		t.Errorf("%d dead letters", len(letters))
	}
}

// Each wrong id could be one that the registry's replicas do not know yet. Had each its own wait, this would take longer than a test waits.
func TestRecordsWithUnknownSchemasAreDeadLettersAfterOneWait(t *testing.T) {
	virtual.Test(t, testRecordsWithUnknownSchemasAreDeadLettersAfterOneWait)
}

func testRecordsWithUnknownSchemasAreDeadLettersAfterOneWait(t *testing.T) {
	l := newRegistryLab(t, echo, "      targets: [test/f]", "      targets: [test/f]\n      valueFormat: registry")
	l.change = func(c *Config) { c.ReplicaLag = time.Second }
	text, id := l.register("a", `"string"`), idIn(0, 2, 0)
	for i := range 10 {
		l.put("in", 0, id, avroText(100+i, "late"))
	}
	l.put("in", 0, id, avroText(text, "good"))
	l.up()
	l.expect(id, `1:"good"`)
	letters := l.letters(control.LetterQuery{Oldest: true})
	if len(letters) != 10 || letters[0].Reason != "unknown-schema" || !strings.Contains(letters[0].Detail, "schema 100, and registry main") {
		t.Fatalf("%d dead letters: %+v", len(letters), letters[:min(len(letters), 1)])
	}

	if err := l.replay(letters[0].LetterPosition); !errors.Is(err, control.ErrInvalid) {
		t.Errorf("replayed without its schema: %v", err)
	}
	l.registry.SeedSchema("late", 1, 100, sr.Schema{Schema: noteSchema})
	l.until("it is replayed", func() bool { return l.replay(letters[0].LetterPosition) == nil })
	l.expect(id, `1:"good"`, `2:{"text":"late"}`)
}

// publishing writes each message to the egress as it is, and counts them in the key.
func publishing(_ context.Context, call *callOf, r *reply) error {
	count := string(call.states["count"])
	for _, a := range call.arguments {
		count += "x"
		r.egress("test/out", "out", call.target.ID+count, string(a))
	}
	r.set("count", count)
	return nil
}

func TestOutputIsWrittenWithTheLatestSchemaAndAMismatchIsADeadLetter(t *testing.T) {
	virtual.Test(t, testOutputIsWrittenWithTheLatestSchemaAndAMismatchIsADeadLetter)
}

func testOutputIsWrittenWithTheLatestSchemaAndAMismatchIsADeadLetter(t *testing.T) {
	l := newRegistryLab(t, publishing, "  id: test/out", writesSchemas)
	l.up()
	l.put("in", 0, "k", `{"text": "one"}`)
	l.says("address is parked", "has no subject out-value")
	first := l.register("out-value", noteSchema)
	l.expect("kx", avroText(first, "one"))

	l.put("in", 0, "k", `{"text": "two", "by": "me"}`)
	letter := l.letter()
	if letter.Reason != "schema-mismatch" || letter.Egress != "test/out" || letter.From != "test/f/k" || letter.Key != "kxx" ||
		string(letter.Value.Bytes) != `{"text": "two", "by": "me"}` || !strings.Contains(letter.Detail, "schema 1 of subject out-value") || !strings.Contains(letter.Detail, "by") {
		t.Errorf("the dead letter is %+v", letter)
	}
	if err := l.replay(letter.LetterPosition); !errors.Is(err, control.ErrInvalid) {
		t.Errorf("replayed: %v", err)
	}

	// The state of the call with the mismatch counts. A version that was registered a moment ago is found.
	second := l.register("out-value", strings.Replace(noteSchema, "]", `,{"name":"by","type":"string","default":""}]`, 1))
	l.put("in", 0, "k", `{"text": "three", "by": "me"}`)
	l.expect("kxxx", avroText(second, "three")+"\x04me")
	l.put("in", 0, "k", `null`)
	l.expect("kxxxx", "")
	if out := l.read("out"); len(out) != 3 || out[2].Value != nil {
		t.Errorf("the last of %d records is no tombstone", len(out))
	}
}

func TestOutputWaitsForARegistryThatIsDownOnlyIfItNeedsASchema(t *testing.T) {
	virtual.Test(t, testOutputWaitsForARegistryThatIsDownOnlyIfItNeedsASchema)
}

func testOutputWaitsForARegistryThatIsDownOnlyIfItNeedsASchema(t *testing.T) {
	l := newRegistryLab(t, publishing, "  id: test/out", writesSchemas)
	schema := l.register("out-value", noteSchema)
	l.status.Store(http.StatusServiceUnavailable)
	l.up()
	l.put("in", 0, "a", `{"text": "one"}`)
	l.until("readiness names the subject", func() bool { return strings.Contains(fmt.Sprint(l.worker.Ready()), "subject out-value is needed") })
	l.status.Store(0)
	l.expect("ax", avroText(schema, "one"))

	// A mismatch may be a new version, which only the registry knows.
	l.status.Store(http.StatusServiceUnavailable)
	l.put("in", 0, "a", `{"other": 1}`)
	l.until("a call waits", func() bool { return l.metric("statefun_registry_waiting_calls") == 1 })
	l.put("in", 0, "b", `{"text": "two"}`)
	l.expect("bx", avroText(schema, "two"))
	if letters := l.letters(control.LetterQuery{}); len(letters) > 0 {
		t.Errorf("dead letters without the registry's answer: %+v", letters)
	}
	l.status.Store(0)
	l.letter()
}

func TestAnEgressCanRefuseTheAnswerWithAMismatch(t *testing.T) {
	virtual.Test(t, testAnEgressCanRefuseTheAnswerWithAMismatch)
}

func testAnEgressCanRefuseTheAnswerWithAMismatch(t *testing.T) {
	l := newRegistryLab(t, publishing, append([]string{"  id: test/out", writesSchemas + "\n  invalidRecordHandling: refuse"}, givingUp...)...)
	schema := l.register("out-value", noteSchema)
	l.up()
	l.put("in", 0, "k", `{"text": 1.5, "other": 1}`)
	l.put("in", 0, "k", `{"text": "two"}`)
	l.expect("kx", avroText(schema, "two")) // the first call has left no state
	if letter := l.letter(); letter.Reason != "refused" || !strings.Contains(letter.Detail, "subject out-value") {
		t.Errorf("the dead letter is %+v", letter)
	}
}

const readsValueSchemas = "      targets: [test/f]\n      valueFormat: registry"

// answers lets the registry answer some requests with a text of the test's own. A text with an error code has the status 404.
func (l *registryLab) answers(answer func(request string) string) {
	l.registry.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		text := answer(r.RequestURI)
		if strings.Contains(text, "error_code") {
			w.WriteHeader(http.StatusNotFound)
		}
		if text != "" {
			fmt.Fprint(w, text)
		}
		return text != ""
	})
}

func TestKeysValuesAndDeadLettersAreReadInTheContextOfTheirTopic(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newRegistryLab(t, echo, "      targets: [test/f]", readsSchemas)
		l.register("people-value", `"boolean"`)
		l.answers(func(request string) string {
			return map[string]string{
				"/schemas/ids/1?subject=in-key":   `{"schema":"\"string\""}`,
				"/schemas/ids/1?subject=in-value": fmt.Sprintf(`{"schema":%q}`, noteSchema),
			}[request]
		})
		id := idIn(0, 2, 0)
		l.up()
		l.put("in", 0, avroText(1, id), avroText(1, "a"))
		l.expect(id, `1:{"text":"a"}`)
		l.put("in", 0, "no schema", avroText(1, "b"))
		if d := l.letter().Decoded; d == nil || d.Value != `{"text":"b"}` {
			t.Errorf("the dead letter is decoded as %+v", d)
		}
	})
}

func TestARecordWhoseReferenceIsMissingIsADeadLetter(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newRegistryLab(t, echo, "      targets: [test/f]", readsValueSchemas)
		l.change = func(c *Config) { c.ReplicaLag = time.Second }
		text, id := l.register("a", `"string"`), idIn(0, 2, 0)
		l.answers(func(request string) string {
			if request == "/schemas/ids/7?subject=in-value" {
				return `{"schema":"\"Note\"","references":[{"name":"Note","subject":"note","version":1}]}`
			}
			return ""
		})
		l.put("in", 0, id, avroText(7, "late"))
		l.put("in", 0, id, avroText(text, "good"))
		l.up()
		l.expect(id, `1:"good"`)
		letter := l.letter()
		if letter.Reason != "unknown-schema" || !strings.Contains(letter.Detail, "reference Note (subject note, version 1)") {
			t.Errorf("the dead letter is %+v", letter)
		}
		l.register("note", noteSchema)
		l.until("it is replayed", func() bool { return l.replay(letter.LetterPosition) == nil })
		l.expect(id, `1:"good"`, `2:{"text":"late"}`)
	})
}

func TestAPartitionWaitsForTheRightToItsHiddenSubject(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newRegistryLab(t, echo, "      targets: [test/f]", readsValueSchemas)
		l.change = func(c *Config) { c.ReplicaLag = time.Millisecond }
		text, id := l.register("in-value", `"string"`), idIn(0, 2, 0)
		var allowed atomic.Bool
		var denials atomic.Int32
		l.answers(func(request string) string {
			switch {
			case allowed.Load():
				return ""
			case request == "/subjects":
				denials.Add(1)
				return "[]"
			case strings.HasPrefix(request, "/subjects/"):
				return `{"error_code":40401}`
			}
			return `{"error_code":40403}`
		})
		l.up()
		l.put("in", 0, id, avroText(text, "a"))
		l.until("readiness names the right", func() bool {
			return denials.Load() > 3 && strings.Contains(fmt.Sprint(l.worker.Ready()), "allow its user to read")
		})
		allowed.Store(true)
		l.expect(id, `1:"a"`)
	})
}

func TestAnEncryptedFieldIsNeitherReadNorWritten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newRegistryLab(t, publishing, "      targets: [test/f]", readsValueSchemas, "  id: test/out", writesSchemas+"\n  keyFormat: registry")
		plain := l.register("in-value", noteSchema)
		l.register("out-key", `"long"`) // which no key fits, and that must not make a dead letter of the value either
		l.answers(func(request string) string {
			if !strings.HasPrefix(request, "/schemas/ids/7") && !strings.HasPrefix(request, "/subjects/out-value") {
				return ""
			}
			return fmt.Sprintf(`{"id":7,"schema":%q,"metadata":{"tags":{"Note.text":["PII"]}},
				"ruleSet":{"domainRules":[{"name":"hide","type":"ENCRYPT","tags":["PII"]}]}}`, noteSchema)
		})
		l.up()
		l.put("in", 0, "a", avroText(7, "ciphertext"))
		letter := l.letter()
		if !strings.Contains(letter.Detail, "field Note.text is encrypted") || !errors.Is(l.replay(letter.LetterPosition), control.ErrInvalid) {
			t.Errorf("the dead letter is %+v", letter)
		}
		l.put("in", 0, "b", avroText(plain, "secret"))
		l.says("address is parked", "field Note.text is encrypted")
		if out, letters := l.read("out"), l.read("app-dead-letter"); len(out) != 0 || len(letters) != 1 {
			t.Errorf("%d records and %d dead letters are written", len(out), len(letters))
		}
	})
}
