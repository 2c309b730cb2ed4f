package statefun_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

type timedFare struct {
	Ride struct {
		Began time.Time `json:"began"`
	} `json:"ride"`
}

type fareWindows = statefun.Windows[timedFare, int]

var driverAda = statefun.TypeName("taxi/driver").At("ada")

// countingFares returns hourly windows that note each result.
func countingFares(results *[]string) fareWindows {
	return fareWindows{
		Message: statefun.JSON[timedFare]("taxi/Fare"),
		Size:    time.Hour,
		Time:    func(f timedFare) time.Time { return f.Ride.Began },
		Add:     func(n *int, _ timedFare) error { *n++; return nil },
		Result: func(_ *statefun.Context, w statefun.Window[int]) error {
			*results = append(*results, fmt.Sprintf("%d-%d: %d #%d", w.Start.Hour(), w.End.Hour(), w.Value, w.Revision))
			return nil
		},
	}
}

func fareAt(json string) statefun.TypedValue {
	return statefun.Encoded("taxi/Fare", []byte(`{"ride":{"began":`+json+`}}`))
}

func TestWrongSettingsOfWindowsAreRefused(t *testing.T) {
	for want, change := range map[string]func(*fareWindows){
		"Size is 0s":          func(w *fareWindows) { w.Size = 0 },
		"Size is 60ns":        func(w *fareWindows) { w.Size = 60 },
		"Grace is -1s":        func(w *fareWindows) { w.Grace = -time.Second },
		"in no window":        func(w *fareWindows) { w.Every = 2 * time.Hour },
		"change 3600 windows": func(w *fareWindows) { w.Every = time.Second },
		"first early result":  func(w *fareWindows) { w.Early = 2 * time.Hour },
		"need Message, Add":   func(w *fareWindows) { w.Add = nil },
	} {
		w := countingFares(nil)
		change(&w)
		if _, err := statefun.NewHandler(w.Function(driverAda.Type)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAValueOfAWindowThatJSONWouldLoseIsRefused(t *testing.T) {
	type value struct {
		Last  time.Time
		Parts []struct{ cents int }
	}
	_, err := statefun.NewHandler(statefun.Windows[string, value]{
		Message: statefun.String, Size: time.Hour,
		Add:    func(v *value, _ string) error { v.Parts[0].cents++; return nil },
		Result: func(*statefun.Context, statefun.Window[value]) error { return nil },
	}.Function(driverAda.Type))
	if err == nil || !strings.Contains(err.Error(), "lose the field cents") {
		t.Errorf("got %v", err)
	}
	_, err = statefun.NewHandler(statefun.Windows[string, []any]{
		Message: statefun.String, Size: time.Hour,
		Add:    func(*[]any, string) error { return nil },
		Result: func(*statefun.Context, statefun.Window[[]any]) error { return nil },
	}.Function(driverAda.Type))
	if err == nil || !strings.Contains(err.Error(), "use a concrete type") {
		t.Errorf("got %v", err)
	}
}

func TestATimeThatChoosesNoWindowNamesItsField(t *testing.T) {
	h := statefuntest.New(t, countingFares(nil).Function(driverAda.Type))
	for json, want := range map[string]string{
		`null`: "is missing", `"2020-01-01T09:30:00"`: "no time zone", `"2020-01-01"`: "no time zone", `[2020,1,1,9,30]`: "no time zone",
		`"9999-12-31T23:59:59Z"`: "years 1 to 9999",
	} {
		invalid, is := errors.AsType[*statefun.InvalidMessageError](h.Try(driverAda, fareAt(json)))
		if !is || invalid.Field != "ride.began" || !strings.Contains(invalid.Error(), want) {
			t.Errorf("%s: got %v, want %q", json, invalid, want)
		}
	}
	for _, json := range []string{`"2020-01-01T09:30:00+00:00"`, `"2020-01-01T09:30:00.5\u002B01:00"`, `"2020-01-01T09:30-05:00[America/Lima]"`} {
		h.Send(driverAda, fareAt(json))
	}
}

func TestWindowsNeverTakeTheClockForATimestamp(t *testing.T) {
	w := countingFares(nil)
	w.Time = nil
	h := statefuntest.NewWith(t, []statefun.Function{w.Function(driverAda.Type)}, statefuntest.KeepDeadLetters())
	if err := h.Try(driverAda, fareAt("null")); err == nil || !strings.Contains(err.Error(), "forward headers") {
		t.Errorf("without headers: %v", err)
	}
	h.Send(driverAda, statefuntest.Forwarded(fareAt("null"), statefun.Origin{Topic: "fares"}))
	if letters := h.DeadLetters(); len(letters) != 1 {
		t.Errorf("the dead letters are %v, want only the record without a timestamp", letters)
	}
}

func TestStoredWindowsKeepTheirBoundsAndBeginAnewAfterKeep(t *testing.T) {
	var results []string
	w := countingFares(&results)
	w.Keep = 24 * time.Hour
	deployed := w.Function(driverAda.Type)
	h := statefuntest.New(t, statefun.Function{Type: deployed.Type, States: deployed.States,
		Invoke: func(ctx *statefun.Context, m statefun.Message) error { return deployed.Invoke(ctx, m) }})
	fare := fareAt(`"2020-01-01T08:30:00Z"`)
	h.Send(driverAda, fare)
	w.Size = 2 * time.Hour
	deployed = w.Function(driverAda.Type)
	for _, pause := range []time.Duration{25 * time.Hour, 26 * time.Hour, 2 * time.Hour} {
		h.Send(driverAda, fare)
		h.Advance(pause)
	}
	if want := []string{"8-9: 1 #0", "8-10: 1 #0", "8-10: 2 #1", "8-10: 1 #0"}; !slices.Equal(results, want) {
		t.Errorf("got %q, want %q", results, want)
	}
}
