package topics

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTheLowestRetentionOfTombstonesIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h TombstoneHistory
		began := time.Now()
		for _, ms := range []string{"9000", "0", "4000", "", "9223372036854775807"} {
			h.Note(map[string]string{deleteRetentionMs: ms})
			h.Missed()
			time.Sleep(time.Hour)
		}
		for hour, want := range []time.Duration{0, 0, 4 * time.Second, 24 * time.Hour, 9223372036854 * time.Millisecond} {
			if got := h.LowestSince(began.Add(time.Duration(hour) * time.Hour)); got != want {
				t.Errorf("since hour %d: %v, want %v", hour, got, want)
			}
		}
		h.Missed()
		if got := h.LowestSince(time.Now().Add(-time.Second)); got != 0 {
			t.Errorf("%v after an hour without an answer", got)
		}
	})
}
