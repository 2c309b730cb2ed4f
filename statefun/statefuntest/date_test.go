package statefuntest_test

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func TestAYearOfMonthsInBerlin(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	var closed []string
	f := statefun.Function{Type: "billing/month", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		millis, err := statefun.Int64.From(m)
		closed = append(closed, ctx.Now().UTC().Format("01-02T15"))
		next := time.UnixMilli(millis).In(berlin).AddDate(0, 1, 0)
		ctx.SendAtWithToken(next, ctx.Self(), statefun.Int64.Of(next.UnixMilli()), "close")
		return err
	}}
	january := time.Date(2028, 1, 1, 0, 0, 0, 0, berlin)
	h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.StartAt(january.Add(9*time.Hour+time.Microsecond)))
	h.Send(f.Type.At("ada"), statefun.Int64.Of(january.UnixMilli()))
	h.Advance(366 * 24 * time.Hour)
	const want = "01-31T23 02-29T23 03-31T22 04-30T22 05-31T22 06-30T22 07-31T22 08-31T22 09-30T22 10-31T23 11-30T23 12-31T23"
	if got := strings.Join(closed[1:], " "); got != want {
		t.Errorf("the months were closed at %s", got)
	}
	if d := h.Delayed(); len(d) != 1 || !d[0].At.Equal(january.AddDate(1, 1, 0)) || d[0].Token != "close" || d[0].Message.Headers() != nil {
		t.Errorf("what waits is %+v", d)
	}
}

func TestPastDatesAreDueAtOnceInTheirOrder(t *testing.T) {
	var got []string
	f := statefun.Function{Type: "a/f", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		word, err := statefun.String.From(m)
		switch got = append(got, word); word {
		case "start":
			ctx.SendAt(ctx.Now().Add(-time.Hour), ctx.Self(), statefun.String.Of("second"))
			ctx.SendAt(ctx.Now().Add(-time.Hour), ctx.Self(), statefun.String.Of("third"))
			ctx.SendAt(time.Unix(0, 0), ctx.Self(), statefun.String.Of("first"))
			ctx.SendAtWithToken(time.Unix(0, 0), ctx.Self(), statefun.String.Of("cancelled"), "t")
			ctx.Cancel("t")
		case "no date":
			ctx.SendAt(time.Time{}, ctx.Self(), m.TypedValue())
		case "no token":
			ctx.SendAtWithToken(ctx.Now(), ctx.Self(), m.TypedValue(), "")
		case "no number":
			ctx.SendAfter(0, ctx.Self(), m.TypedValue().WithHeaders(statefun.Header{Key: "statefun.kafka/due", Value: []byte("soon")}))
		case "passed on":
			ctx.SendAfter(time.Hour, ctx.Self(), m.TypedValue())
		}
		return err
	}}
	h, ada := statefuntest.New(t, f), f.Type.At("ada")
	began := h.Now()
	h.Send(ada, statefun.String.Of("start"))
	if strings.Join(got, " ") != "start first second third" || !h.Now().Equal(began) {
		t.Errorf("at %v the function got %q", h.Now(), got)
	}
	for word, want := range map[string]string{"no date": "years 1970 to 9999", "no token": "token is empty", "no number": `statefun.kafka/due is "soon"`} {
		if err := h.Try(ada, statefun.String.Of(word)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", word, err)
		}
	}
	h.Send(ada, statefun.String.Of("passed on").WithHeaders(statefun.Header{Key: "statefun.kafka/due", Value: []byte("5")})) // as a runtime that does not know the header delivers it
	if d := h.Delayed(); len(d) != 1 || !d[0].At.Equal(began.Add(time.Hour)) {
		t.Errorf("what waits is %+v", d)
	}
}

func TestATimerWaitsForTheRecordsThatAreThere(t *testing.T) {
	for seed := range uint64(30) {
		var got []string
		f := statefun.Function{Type: "shop/order", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
			word, err := statefun.String.From(m)
			got = append(got, word)
			switch word {
			case "place":
				ctx.SendAtWithToken(ctx.Now().Add(-time.Hour), ctx.Self(), statefun.String.Of("unpaid"), "late")
				ctx.SendAt(ctx.Now().Add(-time.Hour), ctx.Self(), statefun.String.Of("close"))
			case "pay":
				ctx.Cancel("late")
			}
			return err
		}}
		h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Seed(seed))
		h.SendAll(f.Type.At("o-1"), statefun.String.Of("place"), statefun.String.Of("change"), statefun.String.Of("pay"))
		if strings.Join(got, " ") != "place change pay close" {
			t.Errorf("with the seed %d, the function got %q", seed, got)
		}
	}
}
