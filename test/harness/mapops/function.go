// Package mapops compares the maps of functions with plain sorted maps, under random operations. The
// simulation and the fault suite run it beside their other load.
//
// The commands of an id lie in one partition, so their order is known. Whatever fails, each command
// has only one right result.
package mapops

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Namespace is that of the functions. Ingress and Results end the names of their topics.
const (
	Namespace = "mapops"
	Ingress   = "map-commands"
	Results   = "map-results"
)

// Targets are the functions. Each gets all commands, and only the second has a prefetch.
var Targets = []statefun.TypeName{Namespace + "/asks", Namespace + "/prefetches"}

// Commands is the type of the records.
var Commands = statefun.JSON[Command](Namespace + "/command")

// The entries of the second map carry an expiry, which no run lives to see.
var specs = [...]*statefun.MapSpec[string, string]{
	statefun.MapOf("plain", statefun.String),
	statefun.MapOf("expiring", statefun.String, statefun.ExpireAfterWrite(24*time.Hour)),
}

// A Command is one message. Its number is unique in a run.
type Command struct {
	Number     int         `json:"number"`
	Operations []Operation `json:"operations"`
}

// An Operation has either keys or a range. A nil bound is open.
type Operation struct {
	Do      string   `json:"do"`
	Map     int      `json:"map"`
	Keys    []string `json:"keys,omitempty"`
	Value   string   `json:"value,omitempty"`
	Start   *string  `json:"start,omitempty"`
	Stop    *string  `json:"stop,omitempty"`
	Limit   int      `json:"limit,omitempty"`
	Reverse bool     `json:"reverse,omitempty"`
}

const (
	opGet     = "get" // one key after the other
	opGetMany = "get-many"
	opPut     = "put"
	opDelete  = "delete"
	opClear   = "clear"
	opRange   = "range"
	opTake    = "take" // deletes the entries of a range, as the reader of a queue does
)

// result is what a function publishes for a command.
type result struct {
	Function statefun.TypeName `json:"function"`
	Number   int               `json:"number"`
	Read     [][]string        `json:"read"` // for each operation, the entries as key=value
}

// Functions returns the functions of Targets. The names of their topics begin with prefix.
func Functions(egress statefun.TypeName, prefix string) []statefun.Function {
	invoke := func(ctx *statefun.Context, m statefun.Message) error {
		c, err := Commands.From(m)
		if err != nil {
			return err
		}
		r := result{Function: ctx.Self().Type, Number: c.Number, Read: make([][]string, len(c.Operations))}
		for i, o := range c.Operations {
			if r.Read[i], err = o.run(ctx); err != nil {
				return err
			}
		}
		text, err := json.Marshal(r)
		ctx.Egress(egress, statefun.KafkaRecord{Topic: prefix + Results, Key: ctx.Self().ID, Value: text})
		return err
	}
	return []statefun.Function{
		{Type: Targets[0], States: []statefun.State{specs[0], specs[1]}, Invoke: invoke},
		{Type: Targets[1], States: []statefun.State{prefetched(0), prefetched(1)}, Invoke: invoke},
	}
}

func prefetched(index int) statefun.State {
	return specs[index].WithPrefetch(func(_ *statefun.Context, m statefun.Message) (keys []string, ranges []statefun.Range) {
		c, _ := Commands.From(m) // the function reports the error
		for _, o := range c.Operations {
			switch {
			case o.Map != index:
			case o.Do == opGet, o.Do == opGetMany:
				keys = append(keys, o.Keys...)
			case o.Limit > 0:
				ranges = append(ranges, o.asRange())
			}
		}
		return keys, ranges
	})
}

func (o Operation) asRange() statefun.Range {
	r := statefun.Range{Limit: o.Limit, Reverse: o.Reverse}
	if o.Start != nil {
		r.Start = *o.Start
	}
	if o.Stop != nil {
		r.Stop = *o.Stop
	}
	return r
}

func (o Operation) run(ctx *statefun.Context) ([]string, error) {
	switch m := specs[o.Map]; o.Do {
	case opGet:
		return o.runGet(ctx)
	case opGetMany:
		found, err := m.LookupMany(ctx, o.Keys...)
		return model(found).show(o.Keys), err
	case opRange, opTake:
		return o.runRange(ctx)
	case opPut:
		for _, key := range o.Keys {
			m.Set(ctx, key, o.Value)
		}
	case opDelete:
		for _, key := range o.Keys {
			m.Remove(ctx, key)
		}
	case opClear:
		m.Clear(ctx)
	}
	return nil, nil
}

func (o Operation) runGet(ctx *statefun.Context) (read []string, _ error) {
	for _, key := range o.Keys {
		value, present, err := specs[o.Map].Lookup(ctx, key)
		if err != nil {
			return nil, err
		}
		if present {
			read = append(read, key+"="+value)
		}
	}
	return read, nil
}

func (o Operation) runRange(ctx *statefun.Context) (read []string, _ error) {
	entries, err := specs[o.Map].Range(ctx, o.asRange())
	for _, e := range entries {
		read = append(read, e.Key+"="+e.Value)
		if o.Do == opTake {
			specs[o.Map].Remove(ctx, e.Key)
		}
	}
	return read, err
}

// Topics returns the number of partitions of each topic, given that of the application.
func Topics(prefix string, partitions int32) map[string]int32 {
	return map[string]int32{prefix + Ingress: partitions, prefix + Results: 1}
}

// ModuleTopic returns the entry for the list of topics of an ingress in a module.
func ModuleTopic(prefix string) string {
	return fmt.Sprintf("    - {topic: %s, valueType: %s, targets: [%s, %s]}\n", prefix+Ingress, Commands.Name(), Targets[0], Targets[1])
}
