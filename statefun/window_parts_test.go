package statefun_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func TestAWindowKeepsThePartWithWhichItBegan(t *testing.T) {
	var results []string
	w := countingFares(nil)
	w.Keep = 24 * time.Hour
	w.Result = func(_ *statefun.Context, window statefun.Window[int]) error {
		data, err := json.Marshal(window)
		results = append(results, strings.TrimPrefix(string(data), `{"start":"2020-01-01T08:00:00Z","end":"2020-01-01T09:00:00Z",`))
		return err
	}
	deployed := w.Function(driverAda.Type)
	h := statefuntest.New(t, statefun.Function{Type: deployed.Type, States: deployed.States,
		Invoke: func(ctx *statefun.Context, m statefun.Message) error { return deployed.Invoke(ctx, m) }})
	for offset, step := range []struct {
		parts bool
		pause time.Duration
		want  string
	}{
		{false, time.Hour, `"value":1,"revision":0,"final":true}`},
		{true, 48 * time.Hour, `"value":2,"revision":1,"final":true}`},
		{true, time.Hour, `"value":1,"revision":0,"final":true,"part":"taxi/driver/fares/0/2"}`},
		{true, time.Hour, `"value":2,"revision":1,"final":true,"part":"taxi/driver/fares/0/2"}`},
		{false, 48 * time.Hour, `"value":3,"revision":2,"final":true,"part":"taxi/driver/fares/0/2"}`},
		{true, time.Hour, `"value":1,"revision":0,"final":true,"part":"taxi/driver/fares/0/5"}`},
	} {
		w.Parts, results = step.parts, nil
		deployed = w.Function(driverAda.Type)
		h.Send(driverAda, statefuntest.Forwarded(fareAt(`"2020-01-01T08:30:00Z"`), statefun.Origin{Topic: "fares", Offset: int64(offset)}))
		h.Advance(step.pause)
		if !slices.Equal(results, []string{step.want}) {
			t.Errorf("offset %d: got %s, want %s", offset, results, step.want)
		}
	}
}

func TestALateMessageCorrectsAWindowOfAnyAge(t *testing.T) {
	var results []string
	h := statefuntest.New(t, countingFares(&results).Function(driverAda.Type))
	for range 2 {
		h.Send(driverAda, fareAt(`"2020-01-01T08:30:00Z"`))
		h.Advance(3000 * 24 * time.Hour)
	}
	if want := []string{"8-9: 1 #0", "8-9: 2 #1"}; !slices.Equal(results, want) {
		t.Errorf("got %q, want %q", results, want)
	}
}

func TestAPartNeedsTheIDOfAMessage(t *testing.T) {
	w := countingFares(nil)
	w.Parts = true
	err := statefuntest.New(t, w.Function(driverAda.Type)).Try(driverAda, fareAt(`"2020-01-01T08:30:00Z"`))
	if err == nil || !strings.Contains(err.Error(), "Windows.Parts needs") {
		t.Errorf("got %v", err)
	}
}

func TestTheLogNamesEarlyOnceIfAnOldWindowWaits(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		size, early, age time.Duration
		want             int
	}{
		"old":                      {day, 0, 7 * day, 1},
		"with Early":               {day, time.Second, 7 * day, 0},
		"short":                    {time.Minute, 0, 7 * day, 0},
		"a local time in the west": {day, 0, 8 * time.Hour, 0},
	} {
		var lines strings.Builder
		logger := slog.New(slog.NewTextHandler(&lines, nil))
		w := countingFares(new([]string))
		w.Size, w.Early = c.size, c.early
		h := statefuntest.New(t, statefun.WithLogger(w.Function(driverAda.Type), logger))
		for hour := range 24 {
			h.Send(driverAda.Type.At(fmt.Sprint(hour)), fareAt(`"`+h.Now().Add(-c.age).Format(time.RFC3339)+`"`))
			h.Advance(time.Hour)
		}
		if got := strings.Count(lines.String(), "Windows.Early"); got != c.want {
			t.Errorf("%s: %d warnings, want %d", name, got, c.want)
		}
	}
}
