package mapops

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Add takes a committed record of the topic Results. The same record may be added again.
func (l *Load) Add(r *kgo.Record) { l.results[r.Offset] = r.Value }

// Missing is how many results are still to come.
func (l *Load) Missing() int { return max(len(Targets)*len(l.sent)-len(l.results), 0) }

// Report is what Check found.
type Report struct {
	Wrong []string
	// Operations and Entries count the operations and the stored entries that were compared.
	Operations, Entries int
	// Unswept counts the rows that the sweep has yet to delete: entries of cleared maps, heads of
	// empty maps, and marks.
	Unswept int
}

func (r *Report) wrongf(format string, args ...any) {
	r.Wrong = append(r.Wrong, fmt.Sprintf(format, args...))
}

// Owns reports whether the row of a key is a head, an entry or a mark of the functions.
func Owns(key []byte) bool {
	a, _, err := state.ParseValueKey(key)
	if a.Type.Namespace == state.EntryNamespace || a.Type.Namespace == state.MarkNamespace {
		m, _, damage := state.ParseEntryKey(key)
		return damage != nil || m.Address.Type.Namespace == Namespace // Check reports a damaged key.
	}
	return err == nil && a.Type.Namespace == Namespace
}

// Check compares the results with the models, and then the application's rows, which are given by
// their keys. It ignores the rows of other functions.
func (l *Load) Check(rows map[string][]byte) (r Report) {
	l.checkResults(&r)
	stored := storedMaps{heads: map[string]state.Map{}, entries: map[state.Map]model{}}
	for key, value := range rows {
		if !Owns([]byte(key)) {
			continue
		}
		r.Unswept++
		if err := stored.add([]byte(key), value); err != nil {
			r.wrongf("the row %q of a map cannot be read: %v", key, err)
		}
	}
	for name, want := range l.models() {
		got := stored.entries[stored.heads[name]]
		if !maps.Equal(got, want) {
			r.wrongf("the changelog has %q in the map %s, a sorted map has %q", got, name, want)
		}
		if len(got) > 0 {
			r.Entries, r.Unswept = r.Entries+len(got), r.Unswept-len(got)-1
		}
	}
	return r
}

func (l *Load) checkResults(r *Report) {
	came := make([][]statefun.TypeName, len(l.sent))
	for _, offset := range slices.Sorted(maps.Keys(l.results)) {
		var got result
		if err := json.Unmarshal(l.results[offset], &got); err != nil || got.Number >= len(l.sent) {
			r.wrongf("no command on maps has the result %s", l.results[offset])
			continue
		}
		s := l.sent[got.Number]
		came[got.Number] = append(came[got.Number], got.Function)
		r.Operations += len(s.want)
		if !slices.EqualFunc(got.Read, s.want, slices.Equal) {
			r.wrongf("%s/%s has read %q, a sorted map gives %q, for %s", got.Function, s.record.Key, got.Read, s.want, s.record.Value)
		}
	}
	for number, functions := range came {
		slices.Sort(functions)
		if !slices.Equal(functions, Targets) {
			r.wrongf("command %d on the maps of %s has results of %v, want one of each function", number, l.sent[number].record.Key, functions)
		}
	}
}

func mapName(function, id, name string) string { return function + "/" + id + " " + name }

// models returns the models of all maps by their names.
func (l *Load) models() map[string]model {
	all := map[string]model{}
	for _, function := range Targets {
		for _, o := range l.owners {
			for i, spec := range specs {
				all[mapName(string(function), o.id, spec.Name())] = o.models[i]
			}
		}
	}
	return all
}

// storedMaps are the rows of maps, with all their generations.
type storedMaps struct {
	heads   map[string]state.Map
	entries map[state.Map]model
}

func (s storedMaps) add(key, row []byte) error {
	if state.IsEntryKey(key) {
		return s.addEntry(key, row)
	}
	a, name, keyErr := state.ParseValueKey(key)
	value, err := state.ParseValue(row)
	if m, isHead := state.MapOf(a, name, value); isHead {
		s.heads[mapName(a.Type.String(), a.ID, name)] = m
	}
	return errors.Join(keyErr, err)
}

func (s storedMaps) addEntry(rowKey, row []byte) (err error) {
	m, key, keyErr := state.ParseEntryKey(rowKey)
	e, rowErr := state.ParseEntry(row)
	if s.entries[m] == nil {
		s.entries[m] = model{}
	}
	s.entries[m][key], err = statefun.String.Decode(e.Bytes)
	return errors.Join(keyErr, rowErr, err)
}
