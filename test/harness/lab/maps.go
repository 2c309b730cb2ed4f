package lab

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// MapLab has a function with a map whose entries expire after a minute. A message is a verb, the
// number of an entry and a count of entries. The function publishes how many entries it has read.
type MapLab struct {
	*Lab
	ID       string
	Direct   bool // the function reads without rounds
	Down     atomic.Bool
	TooLarge atomic.Int32 // if it is set, the status for requests of over 1 MiB
	Limited  atomic.Bool  // every second request is refused
	requests atomic.Int32
}

// CloseConnection takes the place of a status in mapLab.tooLarge.
const CloseConnection = -1

// Entries is the map of a MapLab's function.
var Entries = statefun.MapBy[int]("entries", statefun.String, statefun.ExpireAfterWrite(time.Minute))

// CommandOf parses a message for a MapLab's function.
func CommandOf(m statefun.Message) (verb string, first, count int) {
	words := strings.NewReplacer(`["`, "", `"`, "", ",", " ", "]", "").Replace(string(m.Bytes())) // It may be a list in JSON.
	_, _ = fmt.Sscan(words, &verb, &first, &count)
	return verb, first, count
}

func (l *MapLab) obey(ctx *statefun.Context, m statefun.Message) error {
	if l.Down.Load() {
		return errors.New("down")
	}
	verb, first, count := CommandOf(m)
	if verb == "get-slowly" {
		time.Sleep(health.SlowCall / 4)
	}
	var found []statefun.Entry[int, string]
	for key := first; key < first+count; key++ {
		switch verb {
		case "put":
			Entries.Set(ctx, key, "v")
		case "put-large":
			Entries.Set(ctx, key, strings.Repeat("v", 500_000))
		case "get", "get-slowly":
			if _, present, _ := Entries.Lookup(ctx, key); present {
				found = append(found, statefun.Entry[int, string]{})
			}
		}
	}
	switch verb {
	case "range":
		found, _ = Entries.Range(ctx, statefun.Range{Start: first, Limit: count})
	case "until-now":
		time.Sleep(time.Millisecond)
		found, _ = Entries.Range(ctx, statefun.Range{Stop: int(time.Now().UnixMilli()), Limit: 100})
	}
	ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Key: l.ID, Value: fmt.Append(nil, len(found))})
	return nil
}

func prefetchOf(_ *statefun.Context, m statefun.Message) ([]int, []statefun.Range) {
	if verb, first, count := CommandOf(m); verb == "range" || verb == "prefetch" {
		return nil, []statefun.Range{{Start: first, Limit: count}}
	}
	return nil, nil
}

// NewMapLab starts a worker. Spec has further lines of the endpoint.
func NewMapLab(t *testing.T, direct bool, spec string, changes ...func(*worker.Config)) *MapLab {
	l := &MapLab{ID: IDIn(0, 2, 0), Direct: direct}
	handler, err := statefun.NewHandler(statefun.Function{Type: "test/f", States: []statefun.State{Entries.WithPrefetch(prefetchOf)}, Invoke: l.obey})
	if err != nil {
		t.Fatal(err)
	}
	handler.Logger = slog.New(slog.DiscardHandler)
	server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := l.TooLarge.Load(); status != 0 && r.ContentLength > 1<<20 {
			_, _ = io.Copy(io.Discard, r.Body)
			if status == CloseConnection {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(int(status))
			return
		}
		if l.Limited.Load() && l.requests.Add(1)%2 == 0 {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	l.Lab = New(t, Setting{Module: Replaced("http://localhost:1/", server.URL+"\n  "+spec), Change: func(c *worker.Config) {
		for _, change := range changes {
			change(c)
		}
		c.Functions = nil
		if direct {
			c.Functions = statefun.InProcess(handler)
		}
	}}, Echo)
	l.Up()
	return l
}

// Tell sends messages in one batch.
func (l *MapLab) Tell(commands ...string) {
	l.PutMany("in", 0, len(commands), func(i int) (string, string) { return l.ID, commands[i] })
}

// StateRows counts the rows of states in the changelog.
func (l *MapLab) StateRows() (n int) {
	for row := range l.Rows() {
		if row.Key[0] == state.KindValue {
			n++
		}
	}
	return n
}
