package task

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func (d *countingDisk) sentBy(t *testing.T, id string) (keys []string) {
	t.Helper()
	d.read = 0
	err := d.task.Senders().Scan(t.Context(), id, func(key, _ []byte) error {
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
	d := newCountingDisk()
	for round := range 2 {
		for i := range n {
			d.task.addDelayed(int64(round*n+i), state.Timer{Sender: fmt.Sprint(i)})
		}
		d.commit()
		d.sentBy(t, "7") // divides the new rows
		if found := d.sentBy(t, "12345"); len(found) != round+1 || d.read > n/5 {
			t.Errorf("round %d: %d messages are found in %d rows", round, len(found), d.read)
		}
	}
	for _, r := range d.kind(state.KindTimer) {
		d.task.put(r.Key, nil)
	}
	d.commit()
	if d.task.senders != nil {
		t.Error("the index has outlived its rows")
	}
}

func TestCommitsDuringASearchHideNoDelayedMessage(t *testing.T) {
	d, random, sent := newCountingDisk(), rand.New(rand.NewPCG(1, 2)), map[string][]string{}
	send := func() {
		for range 200 {
			id, at := fmt.Sprint(random.IntN(1000)), random.Int64N(1000)-500
			sent[id] = append(sent[id], string(state.TimerKey(at, d.task.seq)))
			d.task.addDelayed(at, state.Timer{Sender: id})
		}
		d.commit()
	}
	d.afterScan = send
	for i := 0; d.end < 4000; i++ {
		d.sentBy(t, fmt.Sprint(i))
	}
	d.afterScan = func() {}
	for id, want := range sent {
		slices.Sort(want)
		if got := d.sentBy(t, id); !slices.Equal(got, want) {
			t.Fatalf("%s has %q, want %q", id, got, want)
		}
	}
}
