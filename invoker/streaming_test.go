package invoker

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAnOldServerCountsForTheLastActiveMinuteOfItsEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Streaming
		expect := func(when string, want bool) {
			if got, _ := s.Offered(); got != want {
				t.Errorf("%s: offered is %v", when, got)
			}
		}
		s.Note(true)
		expect("after a new server's answer", true)
		s.Note(false)
		s.Note(true)
		expect("while both answer", false)
		time.Sleep(time.Hour)
		expect("after silence", false)
		s.Note(true)
		expect("after the deployment", true)
	})
}
