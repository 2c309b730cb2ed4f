package runs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

// This file gives each step its idempotency key, which is also the id of its message and the token of
// its timer. A key follows from the run and the step's place, such as "run charge #2". So it is the same
// after a restore from a backup.
//
// After a retry the code can take another way, on which a place has another request. So a retry notes
// what the keys of the steps that it forgets have stood for. Such a key goes only to the same request,
// wherever that stands now.

// mostSpent bounds the keys that all retries of a run have noted, at about 100 bytes each.
const mostSpent = 50_000

type spent struct {
	Keys map[string]spentKey `json:"keys,omitempty"`
}

// A spentKey is the request for which a key stands.
type spentKey struct {
	request string // empty if an operator has renewed the key, so that no request gets it again
	place   string // with epoch, it orders the keys of equal requests
	epoch   int
	undoes  bool
	isDone  bool
}

// MarshalJSON writes an array, as the format has it.
func (k spentKey) MarshalJSON() ([]byte, error) {
	return json.Marshal([]any{k.request, k.place, k.epoch, k.undoes, k.isDone})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (k *spentKey) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &[]any{&k.request, &k.place, &k.epoch, &k.undoes, &k.isDone})
}

func (e *entry) place() string { return cmp.Or(e.Key, e.Name) }

// hasRequest reports whether somebody outside the run recognizes the step by its key.
func (e *entry) hasRequest() bool { return e.is(kindRun, kindCall, kindSend) }

var number = regexp.MustCompile(` #\d+$`)

// request is equal for steps that ask the same of the same receiver, and undo the same step if any.
func (e *entry) request() string { return e.requestAt(min(checksumDigits, len(e.Input))) }

// requestAt takes the digest at a place in the input, which may have two.
func (e *entry) requestAt(at int) string {
	return digest(number.ReplaceAllString(e.place(), "")+" "+e.Input[at:min(at+fingerprintDigits, len(e.Input))], 8)
}

func (j *journal) key(e *entry) string {
	if e.OwnKey != "" {
		return e.OwnKey
	}
	run := j.Run
	if epoch, is := j.Renewed[e.place()]; is {
		run += "." + strconv.Itoa(epoch)
	}
	return "wf-" + digest(run+" "+e.place(), 16)
}

// spend notes the key of a step that a retry forgets.
func (j *journal) spend(key string, e *entry) {
	if j.Spent == nil {
		j.Spent = &spent{Keys: map[string]spentKey{}}
		j.raiseFormat(spentFormat)
	}
	j.Spent.Keys[key] = spentKey{e.request(), e.place(), j.Epoch - 1, e.Undo, e.Done > 0 && !e.hasFailed()}
}

// renew gives the step at a place another key, for a service that remembers its refusal.
func (j *journal) renew(oldKey, place string) {
	j.Renewed[place] = j.Epoch
	if j.Spent != nil {
		j.Spent.Keys[oldKey] = spentKey{place: place, epoch: j.Epoch - 1}
	}
}

// undoDigits is the length of the digest by which the place of a compensation names its step.
const undoDigits = 12

var undoOfStep = regexp.MustCompile(fmt.Sprintf(`^%s[0-9a-f]{%d} `, undoPrefix, undoDigits))

// undoPlace begins the places of the compensations of a step.
func (j *journal) undoPlace(of *entry) string {
	key := j.key(of)
	if epoch, is := j.Renewed[undoPrefix+key]; is { // 0.9.0 has retried the run past this compensation.
		key += "." + strconv.Itoa(epoch)
	}
	return undoPrefix + digest(key, undoDigits/2) + " "
}

// A keyring gives new entries their places and keys. The journal says which are in use, so changed code
// gives none out twice.
type keyring struct {
	read   int             // how many entries it knows
	old    int             // how many there were before it gave out its first key
	places map[string]bool // in use
	counts map[string]int  // by text, a number up to which all places are in use

	taken   map[string]bool     // the keys in use; only after a retry that has spent keys
	offered map[string][]string // the spent keys by their requests, the oldest first
}

// assign gives an entry its key before it is added. Text is its place without a number.
func (k *keyring) assign(j *journal, e *entry, text string) {
	k.catchUp(j)
	k.counts[text]++
	for k.places[numbered(text, k.counts[text])] {
		k.counts[text]++
	}
	if place := numbered(text, k.counts[text]); place != e.Name {
		e.Key = place
	}
	if j.Spent == nil || !e.hasRequest() {
		return
	}
	byPlace, request := j.key(e), e.request()
	if k.offered[request] == nil { // An entry of 0.9.0 has only the last digest.
		request = e.requestAt(max(len(e.Input)-fingerprintDigits, 0))
	}
	free := k.offered[request]
	for len(free) > 0 && k.taken[free[0]] {
		free = free[1:]
	}
	k.offered[request] = free
	switch old, isSpent := j.Spent.Keys[byPlace]; {
	case len(free) > 0 && free[0] != byPlace:
		e.OwnKey = free[0]
	case old.undoes && undoOfStep.MatchString(e.place()) && !number.MatchString(e.place()):
		// Its place names the step that it undoes, which must not be undone twice, even with another value.
	case len(free) == 0 && isSpent:
		e.OwnKey = "wf-" + digest(fmt.Sprintf("%s@%d %s", j.Run, j.Epoch, e.place()), 16)
	}
}

// hasAssigned is false for the entries that a retry has kept, whose steps may have had their effect.
func (k *keyring) hasAssigned(e *entry) bool { return k.places != nil && e.Index >= k.old }

// catchUp reads the entries that it does not know yet. A run that only replays never comes here.
func (k *keyring) catchUp(j *journal) {
	if k.places == nil {
		k.places, k.counts, k.taken, k.offered = map[string]bool{}, map[string]int{}, map[string]bool{}, j.Spent.byRequest()
		k.old = len(j.Steps)
	}
	for _, e := range j.Steps[k.read:] {
		k.places[e.place()] = true
		if j.Spent != nil {
			k.taken[j.key(e)] = true
		}
	}
	k.read = len(j.Steps)
}

func (s *spent) byRequest() map[string][]string {
	if s == nil {
		return nil
	}
	byAge := func(x, y string) int {
		a, b := s.Keys[x], s.Keys[y]
		return cmp.Or(len(a.place)-len(b.place), cmp.Compare(a.place, b.place), a.epoch-b.epoch, cmp.Compare(x, y))
	}
	keys := map[string][]string{}
	for _, key := range slices.SortedFunc(maps.Keys(s.Keys), byAge) {
		keys[s.Keys[key].request] = append(keys[s.Keys[key].request], key)
	}
	return keys
}
