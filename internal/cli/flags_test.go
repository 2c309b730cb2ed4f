package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestATimeOfDayIsOfToday(t *testing.T) {
	for text, want := range map[string]string{"10:01": "10:01:00", "9:05:07": "09:05:07", "10:01:02.345": "10:01:02.345"} {
		var m TimeFlag
		before := time.Now()
		if err := m.Set(text); err != nil || m.Time.Format("15:04:05.999") != want || m.Time.YearDay() != before.YearDay() && m.Time.YearDay() != time.Now().YearDay() {
			t.Errorf("%s is %s: %v", text, m.Time, err)
		}
	}
}

// A log is read on terminals too.
func TestTheLogHasNoControlCharactersOfUsers(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"json", "text"} {
		var out bytes.Buffer
		log, err := (&logFlags{level: "info", format: format}).logger(&out)
		if err != nil {
			t.Fatal(err)
		}
		log.Info("a function fails", "address", "shop/cart/\u202egnp.exe\u009b2J")
		contains(t, out.String(), `\u202e`, `\u009b`)
		if strings.ContainsAny(out.String(), "\u202e\u009b") {
			t.Errorf("%s: %q", format, out.String())
		}
	}
}
