package calls

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// renameLab is a running worker whose function appends each message to all its states, and publishes the first.
type renameLab struct {
	*lab.Lab
	handler atomic.Pointer[statefun.Handler]
	expiry  []statefun.Expiration
}

func newRenameLab(t *testing.T, states string, expiry ...statefun.Expiration) *renameLab {
	l := &renameLab{expiry: expiry}
	server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.handler.Load().ServeHTTP(w, r) }))
	t.Cleanup(server.Close) // after the worker's end
	l.Lab = lab.New(t, lab.Setting{Module: lab.Replaced("http://localhost:1/", server.URL), Change: func(c *worker.Config) { c.Functions = nil }}, nil)
	l.deploy(states)
	l.Up()
	return l
}

func (l *renameLab) deploy(states string, removed ...string) {
	var specs []*statefun.ValueSpec[string]
	f := statefun.Function{Type: "test/f", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		var texts []string
		for _, spec := range specs {
			text, _, err := spec.Lookup(ctx)
			if err != nil {
				return err
			}
			text += string(m.Bytes())
			spec.Set(ctx, text)
			texts = append(texts, text)
		}
		ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Key: ctx.Self().ID, Value: []byte(texts[0])})
		return nil
	}}
	for name := range strings.FieldsSeq(states) {
		spec := statefun.Value[string](name, l.expiry...)
		specs, f.States = append(specs, spec), append(f.States, spec)
	}
	statefun.RefuseRenamedStates(&f, removed)
	handler, err := statefun.NewHandler(f)
	if err != nil {
		l.T.Fatal(err)
	}
	handler.Open = true
	l.handler.Store(handler)
}

// restart leaves the next worker only what the changelog has.
func (l *renameLab) restart() {
	l.Settled()
	l.KillAndWipe()
	l.Up()
}

func (l *renameLab) waitsFor(id, state string) {
	l.T.Helper()
	says := fmt.Sprintf("no field takes the stored state %q", state)
	l.Until("the failure says "+says, func() bool { a := l.Address(id); return a.Failure != nil && strings.Contains(a.Failure.Error, says) })
}

func TestAnAddressWaitsWhileItsStateHasAnotherName(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				l := newRenameLab(t, "total")
				l.Put("in", 0, "ada", "a")
				l.Expect("ada", "a")
				l.deploy("sum")
				if restarts {
					l.restart()
				}
				l.Put("in", 0, "ada", "b")
				l.Put("in", 0, "bob", "x")
				l.Expect("bob", "x")
				l.waitsFor("ada", "total")

				l.deploy("total") // The rollback is a rename for the address that has begun meanwhile.
				l.Expect("ada", "a", "ab")
				l.Put("in", 0, "bob", "y")
				l.waitsFor("bob", "sum")
				l.deploy("total", "sum")
				l.Expect("bob", "x", "y")
			})
		})
	}
}

func TestAddedAndRemovedStatesLetNoAddressWait(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newRenameLab(t, "total")
		var want []string
		for _, step := range [][2]string{{"total", "a"}, {"total fees", "aa"}, {"total", "aaa"}, {"fees", "aa"}} {
			l.deploy(step[0])
			l.restart()
			l.Put("in", 0, "ada", "a")
			want = append(want, step[1])
			l.Expect("ada", want...)
		}
	})
}

func TestAnExpiredStateIsNotMissedUnderAnotherName(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newRenameLab(t, "total", statefun.ExpireAfterWrite(10*time.Second))
		l.Put("in", 0, "ada", "a")
		l.Expect("ada", "a")
		l.deploy("sum")
		l.restart() // This worker sweeps no state that it does not know.
		time.Sleep(11 * time.Second)
		l.Put("in", 0, "ada", "b")
		l.Expect("ada", "a", "b")
	})
}
