package mapstate

import "iter"

// A guess may be wrong, so it begins small. Each time that the function asks for a key that a guess
// could have brought, the call's allowance becomes four times as large.
const (
	// firstAllowance is the bytes of guessed entries in a first request, for each message and map.
	firstAllowance = 16 << 10
	// lookupCost is the least that a key takes of the allowance, because each key costs a lookup.
	lookupCost = 1 << 10
	// MaxGuessedBytes bounds the guessed entries of a request. They count towards MaxReadBytes too.
	MaxGuessedBytes = 512 << 10
	// MaxMisses is how often the allowance of a call can grow.
	MaxMisses = 8
	// lastResortRound is from when on even a Cautious call gets guesses and whole maps, because it
	// would soon fail at MaxRounds without them.
	lastResortRound = MaxRounds - ManyRounds
)

// guesses is what Rounds knows of the entries that it sends for keys which nobody has asked for.
type guesses struct {
	bytes  int // in the request at hand
	misses int
	sent   bool // in any round
	full   bool // A larger allowance would bring no further entry.
	off    bool // see Shrink
	joined bool // see Missed
}

// MaySpeculate reports whether the call may get guessed entries and whole maps.
func (r *Rounds) MaySpeculate() bool { return !r.Cautious || r.Round >= lastResortRound }

// HasGuessed reports whether guesses have added entries or messages to a request of the call.
func (r *Rounds) HasGuessed() bool { return r.guesses.sent || r.guesses.joined }

// IsSpeculative reports whether a failure of the request may be due to guesses or a whole map. The
// request may be too large for a server, or have more messages than the function can process in time.
func (r *Rounds) IsSpeculative() bool { return !r.Cautious && (r.HasGuessed() || r.sentWhole) }

// BeginRequest forgets the size of the last request.
func (r *Rounds) BeginRequest() { r.Bytes, r.guesses.bytes = 0, 0 }

// Missed notes that the function has asked for a key that a guess could have brought. It reports
// whether the next guess will bring more. Then later messages join the one that reads, up to so many
// messages in all.
func (r *Rounds) Missed(w *Wanted, messages int) bool {
	g := &r.guesses
	if g.off || g.full || g.misses == MaxMisses {
		return false
	}
	g.misses++
	if messages > w.Messages {
		w.Messages, g.joined = messages, true
	}
	return true
}

// Guess adds to a view what a map has under the first of some keys, which so many messages will
// probably read. The result is not sorted until it is joined. Guess reports no error, because a damaged
// entry must fail only a call that reads it.
func (r *Rounds) Guess(source Source, wanted View, keys iter.Seq[string], messages int) View {
	g, v := &r.guesses, wanted
	if g.off {
		return v
	}
	allowance, room := int64(messages)*firstAllowance<<(2*g.misses), min(MaxGuessedBytes-g.bytes, r.spareBytes())
	seen := map[string]bool{}
	for key := range keys {
		if _, known := wanted.Lookup(key); known || seen[key] {
			continue
		}
		value, err := source.Get(key)
		size := len(key) + len(value) + EntryOverhead
		allowance, room = allowance-int64(max(size, lookupCost)), room-size
		if err != nil || room < 0 {
			g.full = true
			break
		}
		if allowance < 0 {
			break
		}
		v.tell(key, value)
		r.Bytes, g.bytes = r.Bytes+size, g.bytes+size
		seen[key], g.sent = true, true
	}
	return v
}
