package worker

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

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
