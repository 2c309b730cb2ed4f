package task

import (
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// A pause is a state value under the id of the paused address: so it lies in the same partition, also after a rescale, and versions
// that know no pause keep it. It belongs to a function that no module can have, another one for each function that has paused
// addresses: so these can be listed in their order.
const (
	operatorNamespace = "statefun-kafka"
	pauseNamespace    = "statefun-kafka/paused" // the names in it are those of pausedName
	pauseState        = "paused"
	pauseType         = "statefun-kafka.v1/pause"
)

func pausesOf(fn protocol.TypeName) protocol.TypeName {
	return protocol.TypeName{Namespace: pauseNamespace, Name: pausedName(fn)}
}

func pauseKey(a protocol.Address) []byte {
	return rows.ValueKey(protocol.Address{Type: pausesOf(a.Type), ID: a.ID}, pauseState)
}

// Pause keeps the messages of an address without calling its function until Unpause, also by later owners of the partition. A call
// in flight goes on. It reports false when the address is paused already.
func (qs *Queues) Pause(a protocol.Address, by string) bool {
	q := qs.queue(a)
	if q.paused {
		return false
	}
	q.paused = true
	qs.rows.Put(pauseKey(a), state.AppendValue(nil, state.Value{Type: pauseType, Bytes: []byte(by)}))
	qs.ready(q)
	return true
}

// Unpause ends a pause. It reports false when there is none.
func (qs *Queues) Unpause(a protocol.Address) bool {
	q := qs.find(a)
	if q == nil || !q.paused {
		return false
	}
	q.paused = false
	qs.rows.Put(pauseKey(a), nil)
	qs.ready(q)
	qs.release(q)
	return true
}

// IsMostlyPaused reports whether most messages of a function are for paused addresses. It visits each address that has messages.
func (qs *Queues) IsMostlyPaused(fn protocol.TypeName) bool {
	f, paused := qs.functions[fn], 0
	if f == nil {
		return false
	}
	for q := range f.queues.all {
		if q.paused {
			paused += q.Waiting()
		}
	}
	return 2*paused > f.backlog
}

// AddressScanner is state.Partition.Addresses, or finds addresses in the same way.
type AddressScanner func(q state.AddressScan, visit func(protocol.Address) bool) error

// PausedIn finds the addresses that are paused among the committed rows of a partition.
func PausedIn(scan AddressScanner) AddressScanner {
	return func(q state.AddressScan, visit func(protocol.Address) bool) error {
		functions := []protocol.TypeName{q.Function}
		if q.Function == (protocol.TypeName{}) {
			var err error
			if functions, err = withPaused(scan); err != nil {
				return err
			}
		}
		more := true
		for _, fn := range functions {
			of := state.AddressScan{Kind: state.KindValue, Function: pausesOf(fn), Prefix: q.Prefix}
			if q.After != nil && fn == q.After.Type {
				of.After = &protocol.Address{Type: of.Function, ID: q.After.ID}
			} else if q.After != nil && compareFunctions(fn, q.After.Type) < 0 {
				continue
			}
			tell := func(to func(protocol.Address) bool) func(protocol.Address) bool {
				return func(a protocol.Address) bool {
					more = to(protocol.Address{Type: fn, ID: a.ID})
					return more
				}
			}
			if q.Passed != nil {
				of.Passed = tell(q.Passed)
			}
			if err := scan(of, tell(visit)); err != nil || !more {
				return err
			}
		}
		return nil
	}
}

// withPaused are the functions that have paused addresses, in their order.
func withPaused(scan AddressScanner) (functions []protocol.TypeName, err error) {
	first := protocol.Address{Type: protocol.TypeName{Namespace: pauseNamespace}}
	err = scan(state.AddressScan{Kind: state.KindValue, After: &first, Hidden: func(of protocol.TypeName) bool {
		if of.Namespace != pauseNamespace {
			return false
		}
		functions = append(functions, parsePausedName(of.Name))
		return true
	}}, func(protocol.Address) bool { return false })
	slices.SortFunc(functions, compareFunctions)
	return functions, err
}

func compareFunctions(a, b protocol.TypeName) int {
	return protocol.CompareAddresses(protocol.Address{Type: a}, protocol.Address{Type: b})
}

// restorePauses finds the addresses that are paused, before their messages become ready.
func (qs *Queues) restorePauses() error {
	from, to := state.PrefixRange(state.NamespacePrefix(state.KindValue, pauseNamespace))
	return qs.rows.Store.Scan(from, to, 0, func(key, _ []byte) error {
		a, _, err := state.ParseValueKey(key)
		if err == nil {
			qs.queue(protocol.Address{Type: parsePausedName(a.Type.Name), ID: a.ID}).paused = true
		}
		return err
	})
}

// functionPauses is the reserved function whose states are the functions that are paused. Each partition has them, under an id
// that belongs to it.
var functionPauses = protocol.TypeName{Namespace: operatorNamespace, Name: "paused-functions"}

// FunctionPause returns the row that says in a partition that a function is paused. The id has to be one of that partition: whoever
// moves rows to another number of partitions refuses those that lie in the wrong one.
func FunctionPause(id string, fn protocol.TypeName, by string) state.Row {
	return state.Row{
		Key:   rows.ValueKey(protocol.Address{Type: functionPauses, ID: id}, pausedName(fn)),
		Value: state.AppendValue(nil, state.Value{Type: pauseType, Bytes: []byte(by)}),
	}
}

// ParseFunctionPause returns the function that a state value with this name pauses, if it is such a row.
func ParseFunctionPause(a protocol.Address, name string) (fn protocol.TypeName, is bool) {
	if a.Type != functionPauses {
		return fn, false
	}
	return parsePausedName(name), true
}

// FunctionPauses has the functions that are paused in one partition.
type FunctionPauses struct {
	rows *rows.Overlay
	// ids has the ids of each function's rows. There are several, or others than one would choose
	// today, after a rescale by a version that took the row for a state like any other.
	ids map[protocol.TypeName][]string
}

// Set notes for later owners of the partition whether a function is paused; id is one that belongs to the partition.
// The task does not heed it: who calls functions does. It reports false when nothing changes.
func (p *FunctionPauses) Set(id string, fn protocol.TypeName, paused bool, by string) bool {
	if p.has(fn) == paused {
		return false
	}
	if paused {
		p.ids[fn] = []string{id}
		row := FunctionPause(id, fn, by)
		p.rows.Put(row.Key, row.Value)
		return true
	}
	for _, id := range p.ids[fn] {
		p.rows.Put(FunctionPause(id, fn, "").Key, nil)
	}
	delete(p.ids, fn)
	return true
}

func (p *FunctionPauses) has(fn protocol.TypeName) bool { return len(p.ids[fn]) > 0 }

// Visit visits the functions that are paused in the partition.
func (p *FunctionPauses) Visit(visit func(protocol.TypeName)) {
	for fn := range p.ids {
		visit(fn)
	}
}

func (p *FunctionPauses) restore() error {
	from, to := state.PrefixRange(state.FunctionPrefix(state.KindValue, functionPauses))
	return p.rows.Store.Scan(from, to, 0, func(key, _ []byte) error {
		a, name, err := state.ParseValueKey(key)
		if fn, is := ParseFunctionPause(a, name); is {
			p.ids[fn] = append(p.ids[fn], a.ID)
		}
		return err
	})
}

var (
	escapeSlashes   = strings.NewReplacer("%", "%25", "/", "%2F")
	unescapeSlashes = strings.NewReplacer("%25", "%", "%2F", "/")
)

// pausedName is a function as the row of a pause names it: namespace/name, with a slash in one of them as %2F. A function may send to
// others with any text as their names, also with a slash in it or none at all.
func pausedName(fn protocol.TypeName) string {
	return escapeSlashes.Replace(fn.Namespace) + "/" + escapeSlashes.Replace(fn.Name)
}

// parsePausedName is the reverse of pausedName.
func parsePausedName(s string) protocol.TypeName {
	namespace, name, _ := strings.Cut(s, "/")
	return protocol.TypeName{Namespace: unescapeSlashes.Replace(namespace), Name: unescapeSlashes.Replace(name)}
}
