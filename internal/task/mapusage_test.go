package task

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// lookUp plays a remote function. Each message is a list of keys, which the function reads one by one.
// It compares the views with the plain map, and returns the number of requests and the largest one.
func (w *mapWorld) lookUp(to string, messages ...[]string) (requests, largest int) {
	for _, keys := range messages {
		w.task.Deliver(newMessage(address(to), nil, `{"keys":["`+strings.Join(keys, `","`)+`"]}`), w.now.UnixMilli())
	}
	for len(messages) > 0 {
		c := must(w.task.Take(new(Call), w.task.Queues.find(address(to)), 1000, 1<<20, w.now))
		for {
			w.check(c.Complete(w.Get, w.now))
			requests, largest = requests+1, max(largest, c.Reads.Bytes)
			wanted := w.firstUnknown(to, must(mapstate.ParseView(c.AppendStates(nil)[0].Value)), messages[:c.Messages()])
			if wanted == nil {
				break
			}
			w.check(c.Want(wanted.Append(nil)))
			c.NextRound(nil)
		}
		if pace := c.Pace(); pace != nil {
			pace.Note(c.Messages(), 0, time.Second, w.now)
		}
		messages = messages[c.Messages():]
		w.check(c.Apply(&Effects{}, w.now))
	}
	return requests, largest
}

func (w *mapWorld) firstUnknown(to string, v mapstate.View, messages [][]string) *mapstate.Wanted {
	for i, keys := range messages {
		for _, key := range keys {
			value, known := v.Lookup(key)
			if !known {
				return &mapstate.Wanted{Messages: i + 1, Reads: []mapstate.Read{{Map: "m", Keys: []string{key}}}}
			}
			if want := w.plainValue(to, key); !bytes.Equal(value, want) {
				w.t.Fatalf("the view has %q under %q, want %q", value, key, want)
			}
		}
	}
	return nil
}

// orders returns messages whose keys are those of puts, from the first on.
func orders(count, lines int) [][]string {
	messages := make([][]string, count)
	for i, e := range puts(0, count*lines).Entries {
		messages[i/lines] = append(messages[i/lines], e.Key)
	}
	return messages
}

func TestKeysThatAreFieldsTakeFewRequests(t *testing.T) {
	for _, c := range []struct{ orders, lines, first, later int }{{1, 1, 2, 1}, {1000, 1, 11, 1}, {1, 150, 3, 3}, {1, 3000, 5, 5}} {
		w := newMapWorld(t, 0)
		w.change("f/a", puts(0, 500), false)
		first, _ := w.lookUp("f/a", orders(c.orders, c.lines)...)
		later, size := w.lookUp("f/a", orders(c.orders, c.lines)...)
		if first != c.first || later != c.later || size > 16*c.orders*c.lines {
			t.Errorf("%+v: the batch takes %d requests, and later %d with %d bytes of entries", c, first, later, size)
		}
	}
}

func TestGuessesOfLargeValuesAreBounded(t *testing.T) {
	const size = 100_000
	w, changes := newMapWorld(t, 0), puts(0, 60)
	for i := range changes.Entries {
		changes.Entries[i].Value = make([]byte, size)
	}
	w.change("f/a", changes, false)
	if requests, largest := w.lookUp("f/a", orders(60, 1)...); requests > 60 || largest > mapstate.MaxGuessedBytes+mapstate.MaxMisses*size {
		t.Errorf("there are %d requests with up to %d bytes of entries", requests, largest)
	}
}

func TestGuessedEntriesEqualThoseOfAPlainMap(t *testing.T) {
	w := newMapWorld(t, 1)
	w.change("g/a", puts(0, 1), false)
	w.lookUp("g/a", orders(10, 2)...) // The function shows its pace.
	n := w.random.IntN
	for step := range 500 {
		changes := puts(n(10), n(20))
		changes.Clear = n(20) == 0
		for i := range changes.Entries {
			changes.Entries[i].Value = [][]byte{nil, fmt.Append(nil, step)}[n(2)]
		}
		w.change("g/a", changes, n(30) == 0)
		w.now = w.now.Add(time.Duration(n(15)) * time.Second)
		w.stepSweep()
		w.stepTransaction()
		if requests, _ := w.lookUp("g/a", orders(10, 2)...); requests > 2 {
			t.Fatalf("step %d takes %d requests", step, requests)
		}
	}
}

func TestACanaryGetsNoGuessesOfTheOldVersion(t *testing.T) {
	w, canary := newMapWorld(t, 0), states.NewRegistry()
	w.change("f/a", puts(0, 1), false)
	w.lookUp("f/a", []string{"a"})
	w.task.Deliver(newMessage(address("f/a"), nil, `{"keys":["b"]}`), w.now.UnixMilli())
	c := w.call("f/a")
	canary.Declare(c.Target.Type, w.task.Registry.States(c.Target.Type))
	for _, registry := range []*states.Registry{canary, w.task.Registry} {
		c.UseRegistry(registry)
		w.check(c.Complete(w.Get, w.now))
		if c.HasSurplus() == (registry == canary) {
			t.Errorf("the request has guessed entries: %t", c.HasSurplus())
		}
	}
}
