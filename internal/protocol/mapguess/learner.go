// Package mapguess learns which fields of a function's messages are keys of a map, so that a request
// can bring their entries before the function asks for them.
//
// A guess only chooses which true entries a view tells. So a wrong guess changes no result, and the
// scanners of this package need not refuse a malformed message.
package mapguess

import (
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// No answer tells whether a guessed entry was read. So each request for the key in a field earns that
// field a credit of some calls, after which the field is forgotten. A right field costs one round for
// so many calls, and a field that has matched by chance is soon gone.
const (
	callsPerMatch = 128
	mostCredit    = 1 << 16
	mostFields    = 32
)

// A field is a place in the messages of one type. The root stands for the type and its format.
type field struct{ root, path path }

// A Learner knows the fields that are keys of one map of one function. Any goroutine may use it.
type Learner struct {
	keyType string

	mu      sync.Mutex
	fields  []field // It is replaced and never changed, so a guess can read it without the lock.
	credits []int   // for each field, the calls that it has left
}

// NewLearner returns a learner for a map of the declared type. It learns no keys of several parts.
func NewLearner(mapType string) *Learner {
	keyType, _ := mapstate.SplitType(mapType)
	return &Learner{keyType: keyType}
}

// Learn looks in an invocation for keys that the function has asked for, and reports whether a field
// has one of them.
func (l *Learner) Learn(invocation []byte, keys []string) bool {
	if len(keys) == 0 || strings.Contains(l.keyType, ",") {
		return false
	}
	asked := make(map[string]bool, len(keys))
	for _, key := range keys {
		asked[key] = true
	}
	var matches []field
	typename, message := contentOf(invocation)
	for f := range formats {
		root := typename.with(uint64(f))
		f.scan(message, func(at path, v scalar) bool {
			if key, ok := l.keyOf(v); ok && asked[key] && !slices.Contains(matches, field{root, at}) {
				matches = append(matches, field{root, at})
			}
			return len(matches) < mostFields
		})
	}
	for _, match := range matches {
		l.credit(match)
	}
	return len(matches) > 0
}

func (l *Learner) credit(f field) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.fields, f); i >= 0 {
		l.credits[i] = min(l.credits[i]+callsPerMatch, mostCredit)
		return
	}
	if len(l.fields) == mostFields {
		l.forget(slices.Index(l.credits, slices.Min(l.credits)))
	}
	l.fields, l.credits = append(slices.Clip(l.fields), f), append(l.credits, callsPerMatch)
}

func (l *Learner) forget(i int) {
	l.fields, l.credits = slices.Concat(l.fields[:i], l.fields[i+1:]), slices.Delete(l.credits, i, i+1)
}

// CountCall takes one call from the credit of each field.
func (l *Learner) CountCall() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.credits) - 1; i >= 0; i-- {
		l.credits[i]--
		if l.credits[i] < 0 {
			l.forget(i)
		}
	}
}

// Keys yields the keys that invocations will probably read, in their order and with duplicates.
func (l *Learner) Keys(invocations [][]byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		l.mu.Lock()
		fields := l.fields
		l.mu.Unlock()
		for _, invocation := range invocations {
			if len(fields) == 0 || !l.yieldKeys(fields, invocation, yield) {
				return
			}
		}
	}
}

func (l *Learner) yieldKeys(fields []field, invocation []byte, yield func(string) bool) bool {
	typename, message := contentOf(invocation)
	for f := range formats {
		root := typename.with(uint64(f))
		visit := func(at path, v scalar) bool {
			if !slices.Contains(fields, field{root, at}) {
				return true
			}
			key, ok := l.keyOf(v)
			return !ok || yield(key)
		}
		if slices.ContainsFunc(fields, func(known field) bool { return known.root == root }) && !f.scan(message, visit) {
			return false
		}
	}
	return true
}

// keyOf takes a number for a text key too, and a text of digits for an integer key.
func (l *Learner) keyOf(v scalar) (key string, ok bool) {
	key, ok = v.text()
	if !ok || l.keyType == mapkey.Text {
		return key, ok && mapstate.CheckKey(key) == nil
	}
	var part any
	var err error
	if l.keyType == mapkey.Time {
		part, err = time.Parse(time.RFC3339, key)
	} else {
		part, err = strconv.ParseInt(key, 10, 64)
	}
	if err == nil {
		key, err = mapkey.Encode(l.keyType, part)
	}
	return key, err == nil
}

// contentOf takes a malformed invocation for an empty message. The function reports the damage.
func contentOf(invocation []byte) (typename path, message []byte) {
	_, argument, _ := protocol.ParseInvocation(protocol.WithoutTrace(invocation))
	name, _, message, _ := protocol.ParseTypedValue(argument)
	return top.named([]byte(name)), message
}
