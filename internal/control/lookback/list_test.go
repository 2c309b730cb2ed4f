package lookback_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

var (
	cart = protocol.TypeName{Namespace: "shop", Name: "cart"}
	ada  = protocol.Address{Type: cart, ID: "ada"}
	// epoch is before the time of every clock, also that of a bubble.
	epoch = time.Date(1999, 1, 1, 10, 0, 0, 0, time.UTC)
)

func minute(n int) time.Time { return epoch.Add(time.Duration(n) * time.Minute) }

// call is an answered call of ada. Each state is "name=before" or "name=before>after"; an empty value is none.
func call(at int, states ...string) recording.Call {
	c := recording.Call{Head: recording.Head{Outcome: recording.Answered, Time: minute(at)}, Target: ada}
	for _, s := range states {
		name, values, _ := strings.Cut(s, "=")
		before, after, written := strings.Cut(values, ">")
		c.States = append(c.States, protocol.StateValue{Name: name, Type: "test/text", Value: []byte(before), Present: before != ""})
		if written {
			c.Answer.Mutations = append(c.Answer.Mutations, protocol.Mutation{Name: name, Type: "test/text", Value: []byte(after), Delete: after == ""})
		}
	}
	return c
}

// commit gives each call a transaction of its own, in partition 0.
func commit(r *controltest.Recorded, calls ...recording.Call) {
	for _, c := range calls {
		r.Commit(0, c.Time, c)
	}
}

// all follows the pages of a list to its end.
func all(t *testing.T, topic lookback.Topic, q control.CallQuery) (calls []recording.Call, gaps []control.Gap) {
	t.Helper()
	for {
		page, err := lookback.Calls(t.Context(), topic, q)
		if err != nil || len(page.Calls) > q.Limit {
			t.Fatalf("%d calls: %v", len(page.Calls), err)
		}
		calls, gaps = append(calls, page.Calls...), control.AddGaps(gaps, page.Gaps...)
		if q.After = page.Next; q.After == "" {
			return calls, gaps
		}
	}
}

func told(gaps []control.Gap) string {
	var lines []string
	for _, g := range gaps {
		lines = append(lines, string(g.Kind)+" "+g.Sentence(func(t time.Time) string { return t.Format("04") }))
	}
	return strings.Join(lines, "\n")
}

func TestEveryKindOfGapIsNamed(t *testing.T) {
	const begins = "beginning before 01: the recording had not begun, or is deleted"
	for name, c := range map[string]struct {
		after func(r *controltest.Recorded) // a call in minute 1
		q     control.CallQuery
		want  string
	}{
		"another run that follows": {after: func(r *controltest.Recorded) { r.Run = "second"; commit(r, call(2)) }},
		"between two pages": {after: func(r *controltest.Recorded) {
			r.Run = ""
			commit(r, call(2))
			r.Run = "second"
			commit(r, call(3))
		}, want: "not-recorded 01 to 03: worker w0 did not record"},
		"behind the last": {after: func(r *controltest.Recorded) { r.Run = ""; commit(r, call(2)) }, want: "not-recorded since 01: worker w0 did not record"},
		"another function": {after: func(r *controltest.Recorded) {
			r.Run, r.Selection.Functions = "second", nil
			r.Commit(0, minute(2))
		}, q: control.CallQuery{Function: cart}, want: "not-selected since 01: shop/cart was not among the recorded functions"},
		"a lower share": {after: lowerShare, want: "not-selected 01 to 04: only 0% of the ids were recorded"},
		"not this id":   {after: lowerShare, q: control.CallQuery{Function: cart, ID: &ada.ID}, want: "not-selected 01 to 04: the id was not among the 0% that were recorded"},
		"failed only":   {after: failedOnly, want: "not-selected since 01: only failed calls were recorded"},
		"failed wanted": {after: failedOnly, q: control.CallQuery{Outcome: recording.Failed}},
		"newer": {after: func(r *controltest.Recorded) { r.Append(0, minute(2), []byte("SFR\x02")); commit(r, call(3)) },
			want: "unreadable 01 to 03: a newer version has recorded these calls; ask a worker of that version"},
		"damaged calls": {after: func(r *controltest.Recorded) {
			page := recording.Page{Stamp: recording.Stamp{Run: r.Run}, Before: recording.Stamp{Run: r.Run}, Selection: r.Selection}
			r.Append(0, minute(2), append(page.Encode(nil), "not packed"...))
		}, want: "unreadable 01 to 02: the recorded calls are damaged, or another program has written to their topic"},
		"open transaction": {after: func(r *controltest.Recorded) { r.Open[0] = r.End(0); commit(r, call(2)) },
			want: "uncommitted since 01: a transaction has not ended yet; ask again in a moment"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := controltest.NewRecorded(1, "shop")
				commit(r, call(1))
				c.after(r)
				for _, c.q.Limit = range []int{1, 100} {
					if _, gaps := all(t, r, c.q); told(gaps) != strings.TrimSpace(c.want+"\n"+begins) {
						t.Errorf("in pages of %d:\n%s\nwant\n%s", c.q.Limit, told(gaps), c.want)
					}
				}
			})
		})
	}
}

func lowerShare(r *controltest.Recorded) {
	r.Run, r.Selection.Share = "second", 0
	r.Commit(0, minute(2))
	r.Commit(0, minute(3))
	r.Run, r.Selection.Share = "third", 100
	commit(r, call(4))
}

func failedOnly(r *controltest.Recorded) {
	r.Run, r.Selection.FailedOnly = "second", true
	r.Commit(0, minute(2))
}

func TestATimeHasOnlyItsOwnGaps(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	commit(r, call(1), call(2), call(3), call(4))
	r.Run = ""
	commit(r, call(5))
	r.Run = "second"
	commit(r, call(9), call(10))
	if calls, gaps := all(t, r, control.CallQuery{From: minute(2), To: minute(4), Limit: 9}); len(calls) != 2 || len(gaps) != 0 {
		t.Errorf("%d calls, and gaps:\n%s", len(calls), told(gaps))
	}
	if calls, gaps := all(t, r, control.CallQuery{From: minute(6), To: minute(7), Limit: 9}); len(calls) != 0 || !strings.HasPrefix(told(gaps), "not-recorded 04 to 09") {
		t.Errorf("within the gap: %d calls, and gaps:\n%s", len(calls), told(gaps))
	}
}

func TestCallsThatAreDeletedBetweenTwoPagesAreAGap(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	commit(r, call(1), call(2), call(3))
	first, err := lookback.Calls(t.Context(), r, control.CallQuery{Limit: 1})
	if err != nil {
		t.Fatal(err)
	}
	r.First[0] = 4
	if calls, gaps := all(t, r, control.CallQuery{Limit: 1, After: first.Next}); len(calls) != 0 || !strings.HasPrefix(told(gaps), "beginning before 02") {
		t.Errorf("%d calls, and gaps:\n%s", len(calls), told(gaps))
	}
}

// Pages are of all sizes, also above what a reader keeps, and an answer may have no time at all.
func TestPagesHaveEveryCallOnceAndTheNewestFirst(t *testing.T) {
	const partitions, transactions = 40, 300
	r, random, noise := controltest.NewRecorded(partitions, "shop"), rand.New(rand.NewPCG(1, 2)), rand.NewChaCha8([32]byte{})
	var want []string
	for n := range transactions {
		id := fmt.Sprint("id", random.IntN(4))
		var calls []recording.Call
		for i := range random.IntN(4) {
			c := call(n, "big=x")
			c.Target.ID, c.Note = id, fmt.Sprint(n, ".", i)
			if n%60 == 0 {
				c.States[0].Value = make([]byte, 300<<10)
				_, _ = noise.Read(c.States[0].Value)
			}
			calls, want = append(calls, c), append(want, c.Note)
		}
		r.Commit(int32(protocol.KeyHash(id)%partitions), minute(n), calls...)
	}
	slices.Reverse(want)
	for _, q := range []control.CallQuery{{Limit: 1000}, {Limit: 7}, {Limit: 1000, Until: epoch}, {Limit: 50, To: minute(transactions)}} {
		calls, gaps := all(t, r, q)
		var got []string
		for _, c := range calls {
			got = append(got, c.Note)
		}
		if !slices.Equal(got, want) || len(gaps) != 2 || len(gaps[0].Partitions)+len(gaps[1].Partitions) != partitions {
			t.Errorf("%+v: %d calls of %d, and gaps:\n%s", q, len(got), len(want), told(gaps))
		}
	}
}

func TestAnAnswerIsBoundedByBytes(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	for n := range 5 {
		commit(r, call(n, "big="+strings.Repeat("x", 1500<<10)))
	}
	if page, err := lookback.Calls(t.Context(), r, control.CallQuery{Limit: 100}); err != nil || len(page.Calls) != 2 || page.Next == "" {
		t.Errorf("%d calls, next %q: %v", len(page.Calls), page.Next, err)
	}
}

func TestACursorThatNoAnswerHadIsRefused(t *testing.T) {
	for _, cursor := range []string{"x", "AQ", "AgA", "AQAA", "AQIBAAA", "AQY", "!"} {
		_, err := lookback.Calls(t.Context(), controltest.NewRecorded(1), control.CallQuery{Limit: 1, After: cursor})
		if !errors.Is(err, control.ErrInvalid) {
			t.Errorf("%q: %v", cursor, err)
		}
	}
}

func mailing(at int, egress, topic, key string) recording.Call {
	record := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), key)
	record = protowire.AppendString(protowire.AppendTag(record, 3, protowire.BytesType), topic)
	c := call(at)
	c.Answer.Egresses = []protocol.EgressMessage{{
		Egress: protocol.TypeName{Namespace: "shop", Name: egress}, Argument: protocol.AppendTypedValue(nil, protocol.KafkaProducerRecordType, record),
	}}
	return c
}

func TestTheCallThatWroteARecordIsFoundUnlessItIsMasked(t *testing.T) {
	r := controltest.NewRecorded(1, "shop")
	commit(r, call(0), mailing(1, "out", "mails", "ada"), mailing(2, "out", "mails", "bob"), mailing(3, "out", "bills", "ada"),
		mailing(4, "secret", "mails", "ada"), mailing(5, "secret", "mails", "ada"))
	calls, gaps := all(t, r, control.CallQuery{Wrote: "mails", Key: "ada", From: minute(1), Limit: 9, Masks: func(name string) bool { return name == "shop/secret" }})
	if len(calls) != 1 || !calls[0].Time.Equal(minute(1)) || len(gaps) != 1 || !strings.HasPrefix(told(gaps), "hidden 04 to 05") {
		t.Errorf("%+v, and gaps:\n%s", calls, told(gaps))
	}
	if calls, _ := all(t, r, control.CallQuery{Wrote: "mails", Limit: 9}); len(calls) != 4 {
		t.Errorf("%d calls wrote to the topic", len(calls))
	}
}
