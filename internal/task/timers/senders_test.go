package timers

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func (d *world) sentBy(t *testing.T, id string) (keys []string) {
	t.Helper()
	d.store.Read = 0
	err := d.Senders().Scan(t.Context(), id, func(key, _ []byte) error {
		keys = append(keys, string(key))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func TestTheDelayedMessagesOfASenderAreFoundWithoutReadingAll(t *testing.T) {
	const n = 20_000
	d := newWorld()
	for round := range 2 {
		for i := range n {
			d.Add(int64(round*n+i), state.Timer{Sender: fmt.Sprint(i)})
		}
		d.commit()
		d.sentBy(t, "7") // divides the new rows
		if found := d.sentBy(t, "12345"); len(found) != round+1 || d.store.Read > n/5 {
			t.Errorf("round %d: %d messages are found in %d rows", round, len(found), d.store.Read)
		}
	}
	for _, r := range d.store.Rows {
		d.rows.Put(r.Key, nil)
	}
	d.commit()
	if d.senders != nil {
		t.Error("the index has outlived its rows")
	}
}

func TestCommitsDuringASearchHideNoDelayedMessage(t *testing.T) {
	d, random, sent := newWorld(), rand.New(rand.NewPCG(1, 2)), map[string][]string{}
	send := func() {
		for range 200 {
			id, at := fmt.Sprint(random.IntN(1000)), random.Int64N(1000)-500
			sent[id] = append(sent[id], string(state.TimerKey(at, d.rows.Seq())))
			d.Add(at, state.Timer{Sender: id})
		}
		d.commit()
	}
	d.store.AfterScan = send
	for i := 0; len(d.store.Rows) < 4000; i++ {
		d.sentBy(t, fmt.Sprint(i))
	}
	d.store.AfterScan = func() {}
	for id, want := range sent {
		slices.Sort(want)
		if got := d.sentBy(t, id); !slices.Equal(got, want) {
			t.Fatalf("%s has %q, want %q", id, got, want)
		}
	}
}
