package worker

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// keyLab has a topic whose keys are not the ids, and a registry that refuses their schema at first.
type keyLab struct {
	*registryLab
	schema   int
	failures atomic.Int32
}

// The headers of a request that has the key c1, and of one whose record has no key in the topic's format.
const (
	hasKey   = protocol.RecordKey + "\x12\x02c1\x18\x01"
	hasNoKey = "\x22\x14\x0a\x12" + protocol.RecordKey
)

// newKeyLab starts a worker whose function fails for the id "reads", unless the request has the wanted header.
func newKeyLab(t *testing.T, overHTTP bool, spec, wanted string) *keyLab {
	t.Helper()
	l := &keyLab{}
	invoke := func(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
		call, _ := parseCall(request)
		lacks := bytes.Contains(request, []byte(protocol.UnreadKey)) || !bytes.Contains(request, []byte(wanted))
		if call.target.ID == "reads" && call.knows("count") && lacks {
			l.failures.Add(1)
			return nil, errors.New("the key is unknown")
		}
		return l.invoke(ctx, fn, request)
	}
	server := memnet.NewServer(http.HandlerFunc(func(out http.ResponseWriter, in *http.Request) {
		request, _ := io.ReadAll(in.Body)
		answer, err := invoke(in.Context(), protocol.TypeName{}, request)
		out.Header().Set("Content-Type", "application/octet-stream")
		if err != nil {
			out.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = out.Write(answer)
	}))
	t.Cleanup(server.Close)
	l.registryLab = newRegistryLab(t, echo, "http://localhost:1/", server.URL+"\n  "+spec,
		"      targets: [test/f]", "      targets: [test/f]\n      keyFormat: registry\n      id: {header: user}\n      forwardHeaders: true")
	l.change = func(c *Config) {
		c.Functions = nil
		if !overHTTP {
			c.Functions = wire.InProcess(invoke)
		}
	}
	l.schema = l.register("in-key", `"string"`)
	l.status.Store(http.StatusForbidden)
	l.up()
	return l
}

func (l *keyLab) click(user, key string, headers ...kgo.RecordHeader) {
	l.t.Helper()
	r := &kgo.Record{Topic: "in", Key: []byte(key), Value: []byte("a"), Headers: append(headers, kgo.RecordHeader{Key: "user", Value: []byte(user)})}
	if err := l.manual.ProduceSync(l.t.Context(), r).FirstErr(); err != nil {
		l.t.Fatal(err)
	}
}

// With onFailure: skip, only a further attempt of the same call can save the message.
func TestTheNextAttemptGetsTheKeyAndOthersGoOnMeanwhile(t *testing.T) {
	for name, overHTTP := range map[string]bool{"remote": true, "in process": false} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newKeyLab(t, overHTTP, "onFailure: skip\n  maxAttempts: 100", hasKey)
			l.click("ignores", avroText(l.schema, "c0"))
			l.expect("ignores", "1:a")
			l.click("reads", avroText(l.schema, "c1"))
			l.until("the function misses the key", func() bool { return l.failures.Load() > 0 })
			l.status.Store(0)
			l.expect("reads", "1:a")
		})
	}
}

func TestAStoredMessageGetsItsKeyAfterARestart(t *testing.T) {
	for name, c := range map[string]struct{ key, wanted string }{"a key": {"\x04c1", hasKey}, "it does not fit": {"\x40c1", hasNoKey}} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newKeyLab(t, false, "maxAttempts: 1", c.wanted)
			l.click("reads", c.key, kgo.RecordHeader{Key: schemas.KeyHeader, Value: schemas.AppendPrefix(nil, uint32(l.schema))})
			l.until("it is parked", func() bool { return l.metric("statefun_worker_parked_addresses") == 1 })
			l.click("ignores", avroText(l.schema, "c0"))
			l.expect("ignores", "1:a") // So the row of the parked message is committed too.
			l.kill()
			l.status.Store(0)
			l.up()
			l.expect("reads", "1:a")
		})
	}
}

func TestAReplayedDeadLetterHasItsKeyAtTheFirstAttempt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newKeyLab(t, false, "maxAttempts: 1\n  onFailure: dead-letter", hasKey)
		l.click("reads", avroText(l.schema, "c1"))
		letter := l.letter()
		l.kill()
		l.status.Store(0)
		l.up()
		if err := l.replay(letter.LetterPosition); err != nil {
			t.Fatal(err)
		}
		l.expect("reads", "1:a")
	})
}
