package sdks

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
)

// Our own SDKs have a function with windows of a minute that begin every 25 s, and with early results
// after 10 s. It joins the texts of notes, and forgets its address at a result whose text is "forget".

func noteAt(writtenAt, text string, offset int) []byte {
	value := protocol.AppendTypedValue(nil, "sdks.types/Note", fmt.Appendf(nil, `{"written_at":%s,"text":%q}`, writtenAt, text))
	return protocol.AppendInvocation(nil, nil, value,
		protocol.KafkaHeader{Key: protocol.IDKey, Value: fmt.Append(nil, offset)}, protocol.KafkaHeader{Key: protocol.SentKey, Value: []byte("1000")})
}

// skipNotice returns the notice for a skipped timer. With changed, the window had another value then.
func skipNotice(c *caller, timer protocol.Envelope, changed bool) []byte {
	notices, _ := windowtimer.ForSkip(timer, func(state, key string) ([]byte, error) {
		value := c.states[state].Value
		if key != "" {
			value = c.entries[state][key]
		}
		if changed {
			value = bytes.ReplaceAll(value, []byte(`"text":"`), []byte(`"text":"-`))
		}
		return value, nil
	}, time.Unix(1, 0))
	return notices[0].Invocation
}

// playNotes sends random notes from around 1970 one by one, and their timers in any order. Notices
// of a worker come before some timers. It returns all these messages.
func playNotes(c *caller, f *function, random *rand.Rand) (played [][]byte) {
	const notes = 30
	for sent := 0; sent < notes || len(c.timers) > 0; {
		if len(c.timers) > 0 && (sent == notes || random.IntN(4) > 0) {
			i := random.IntN(len(c.timers))
			played = append(played, protocol.AppendInvocation(nil, &c.target, c.timers[i]))
			timer := protocol.Envelope{Invocation: played[len(played)-1]}
			switch random.IntN(6) {
			case 0, 1:
				played[len(played)-1] = skipNotice(c, timer, random.IntN(3) == 0)
			case 2:
				played[len(played)-1] = windowtimer.ForDrop(timer, time.Unix(1, 0))[0].Invocation
			default:
				c.timers = slices.Delete(c.timers, i, i+1)
			}
		} else {
			at := time.Unix(5*(random.Int64N(80)-40), -random.Int64N(2)).In(time.FixedZone("", 1800*random.IntN(3)))
			text := []string{"forget", strings.Repeat("x", 9000), fmt.Sprint(sent, "é")}[min(random.IntN(15), 2)]
			played = append(played, noteAt(`"`+at.Format(time.RFC3339Nano)+`"`, text, sent))
			sent++
		}
		c.call(f, played[len(played)-1])
		if len(played) == 20 {
			played = append(played, playImport(c, f)...)
		}
	}
	return played
}

// playImport sends and returns the notices of an import of the plain state.
func playImport(c *caller, f *function) (played [][]byte) {
	s := c.states[windowtimer.RecentState]
	for _, notice := range windowtimer.ForWrite(c.target, windowtimer.RecentState, s.Type, s.Value, time.Unix(1, 0)) {
		played = append(played, notice.Invocation)
		c.call(f, notice.Invocation)
	}
	return played
}

// skippedTimers checks that an SDK has the worker's checksum, in the plain state and in the map.
// With another checksum, a result that fails would be tried for ever.
func skippedTimers(t *testing.T, f *function) {
	for _, text := range []string{"<é>", strings.Repeat("<é>", 9000)} {
		c := newCaller(t, "windows").call(f, noteAt(`"1970-01-01T00:00:20Z"`, text, 0))
		timer, before := protocol.Envelope{Invocation: protocol.AppendInvocation(nil, &c.target, c.timers[0])}, len(c.timers)
		for want, changed := range []bool{false, true} {
			if got := len(c.call(f, skipNotice(c, timer, changed)).timers) - before; got != want {
				t.Errorf("%d bytes, changed %t: %d new timers, want %d", len(text), changed, got, want)
			}
		}
	}
}

// sameWindows gives messages to one server singly, and to others in turn as batches.
func sameWindows(t *testing.T, first *function, others ...*function) {
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 0))
		one, several := newCaller(t, "windows"), newCaller(t, "windows")
		for turn, rest := 0, playNotes(one, first, random); len(rest) > 0; turn++ {
			size := 1 + random.IntN(min(20, len(rest)))
			several.call(others[turn%len(others)], rest[:size]...)
			if several.rounds > turn+1 {
				t.Fatalf("seed %d: %d batches have asked for entries %d times", seed, turn+1, several.rounds)
			}
			rest = rest[size:]
		}
		if several.effects() != one.effects() || len(one.outputs) == 0 {
			t.Fatalf("seed %d: batches give\n%.9000s\n\nand single messages give\n%.9000s", seed, several.effects(), one.effects())
		}
	}
}

func timesOfWindows(t *testing.T, f *function) {
	c := newCaller(t, "windows")
	for writtenAt, want := range map[string]string{`null`: "is missing", `"2020-01-01T09:00:00"`: "has no time zone", `"9999-12-31T23:59:59Z"`: "has a window"} {
		if got := c.try(f, noteAt(writtenAt, "a", 0)); !strings.HasPrefix(got, "422") || !strings.Contains(got, "written_at: the time "+want) {
			t.Errorf("%s: got %q", writtenAt, got)
		}
	}
	for offset := range 3 {
		c.call(f, noteAt(`"1970-01-01T00:00:20Z"`, "a", offset))
	}
	const want = `[{"start":-25000,"end":35000,"revision":0,"early":true,"value":{"text":"aaa"}},` +
		`{"start":0,"end":60000,"revision":0,"early":true,"value":{"text":"aaa"}}]`
	if got := string(c.states["recent_windows"].Value); got != want || c.rounds != 1 {
		t.Errorf("after %d requests for entries, the state is %s", c.rounds, got)
	}
}
