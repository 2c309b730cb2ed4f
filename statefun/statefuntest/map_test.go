package statefuntest_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

var (
	pages = statefun.MapBy[int64]("pages", statefun.Text("test/text"), statefun.ExpireAfterWrite(time.Hour))
	book  = statefun.TypeName("test/book").At("b")
)

func bookWith(t statefuntest.TB, s statefun.State, invoke func(*statefun.Context, int64) error, options ...statefuntest.Option) *statefuntest.Harness {
	f := statefun.Function{Type: book.Type, States: []statefun.State{s}, Invoke: statefun.ByType(statefun.On(statefun.Int64, invoke))}
	return statefuntest.NewWith(t, []statefun.Function{f}, options...)
}

func TestEachReadRunsTheFunctionAgainUpToTheLimit(t *testing.T) {
	runs := int64(0)
	h := bookWith(t, pages, func(ctx *statefun.Context, _ int64) error {
		runs++
		pages.Set(ctx, 0, "ran")
		pages.Lookup(ctx, runs)
		return nil
	})
	err := h.Try(book, statefun.Int64.Of(0))
	if got := fmt.Sprint(statefuntest.Entries(h, book, pages)); !errors.Is(err, mapstate.ErrTooManyRounds) || got != "[]" || runs != 1001 {
		t.Errorf("after %d runs the map is %s: %v", runs, got, err)
	}
}

func TestCodeBeforeAReadRunsTwiceOnAnEmptyMapToo(t *testing.T) {
	runs := 0
	bookWith(t, pages, func(ctx *statefun.Context, n int64) error {
		runs++
		_, _, err := pages.Lookup(ctx, n)
		return err
	}).Send(book, statefun.Int64.Of(0))
	if runs != 2 {
		t.Errorf("%d runs", runs)
	}
}

func TestOnlyAMessageThatItselfReadsTooMuchFails(t *testing.T) {
	all := pages.WithPrefetch(func(*statefun.Context, statefun.Message) ([]int64, []statefun.Range) {
		return nil, []statefun.Range{{Limit: 100}}
	})
	h := bookWith(t, all, func(ctx *statefun.Context, n int64) error {
		_, err := pages.Range(ctx, statefun.Range{Limit: int(n)})
		ctx.Send(counterType.At("reader"), statefun.Int64.Of(n))
		return err
	}, statefuntest.Seed(1))
	for i := range int64(5) {
		statefuntest.SetEntry(h, book, pages, i, strings.Repeat("x", 1_000_000))
	}
	h.SendAll(book, slices.Repeat([]statefun.TypedValue{statefun.Int64.Of(1)}, 8)...)
	err := h.Try(book, statefun.Int64.Of(5))
	if sent := len(h.Messages()); sent != 8 || !errors.Is(err, mapstate.ErrTooManyBytes) {
		t.Errorf("%d messages were sent: %v", sent, err)
	}
}

func TestARangeThatEndsLaterInEachRoundIsAnswered(t *testing.T) {
	runs := 0
	h := bookWith(t, pages, func(ctx *statefun.Context, _ int64) error {
		runs++
		_, err := pages.Range(ctx, statefun.Range{Stop: runs, Limit: 10})
		return err
	})
	statefuntest.SetEntry(h, book, pages, 0, "")
	h.Send(book, statefun.Int64.Of(0))
	if runs != 3 {
		t.Errorf("%d runs", runs)
	}
}

func TestARecordInABacklogSeesTheEntriesOfItsTime(t *testing.T) {
	var seen []bool
	h := bookWith(t, pages, func(ctx *statefun.Context, n int64) error {
		_, present, err := pages.Lookup(ctx, 0)
		if err == nil {
			seen = append(seen, present)
			pages.Set(ctx, n, "p")
		}
		return err
	})
	h.Send(book, statefun.Int64.Of(0))
	h.Outage(func() {
		h.Send(book, statefun.Int64.Of(1))
		h.Advance(time.Hour)
		h.Send(book, statefun.Int64.Of(2))
	})
	if got := fmt.Sprint(seen, statefuntest.Entries(h, book, pages)); got != "[false true false] [{1 p} {2 p}]" {
		t.Error(got)
	}
}

func TestTheLimitsOfWritesHoldForEachEntryAndForTheirKeys(t *testing.T) {
	h := bookWith(t, pages, func(ctx *statefun.Context, n int64) error {
		random := rand.NewChaCha8([32]byte{})
		for i := range n {
			noise := make([]byte, 200_000/n)
			random.Read(noise)
			pages.Set(ctx, i, fmt.Sprintf("%x", noise))
		}
		return nil
	}, statefuntest.Deployed(statefuntest.Deployment{RecordBytes: 100_000}))
	h.Send(book, statefun.Int64.Of(1000))
	if err := h.Try(book, statefun.Int64.Of(1)); err == nil || !strings.Contains(err.Error(), `"pages": an entry: it has`) {
		t.Errorf("one large entry: %v", err)
	}
	if err := h.Try(book.Type.At(strings.Repeat("b", 40_000)), statefun.Int64.Of(1000)); !errors.Is(err, mapstate.ErrTooManyChanges) {
		t.Errorf("many entries with a long id: %.200v", err)
	}
}

func TestAPlainValueUnderTheNameOfAMapIsNotTakenForIt(t *testing.T) {
	var failed fatal
	h := bookWith(&failed, pages, func(ctx *statefun.Context, n int64) error { pages.Set(ctx, n, ""); return nil })
	statefuntest.SetState(h, book, statefun.Value[bool]("pages"), true)
	h.Send(book, statefun.Int64.Of(0))
	statefuntest.SetEntry(h, book, pages, 0, "")
	statefuntest.Entries(h, book, pages)
	if strings.Count(fmt.Sprint(failed.said), "of type io.statefun.types/bool") != 3 {
		t.Error(failed.said)
	}
}
