package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// mapFunction returns the scripted function for maps. The suite's maps_test.go has its commands.
func (f *function) mapFunction() statefun.Function {
	texts := scriptedMap[string]{f, statefun.MapOf("texts", statefun.String), func(word string) string { return word }}
	numbers := scriptedMap[int64]{f, statefun.MapBy[int64]("numbers", statefun.String), parseInteger}
	pairs := scriptedMap[pair]{f, statefun.MapBy[pair]("pairs", statefun.String), parsePair}
	run := map[string]func(*statefun.Context, string, []string) error{"texts": texts.run, "numbers": numbers.run, "pairs": pairs.run}
	return statefun.Function{
		Type:   statefun.TypeName(f.namespace + "/maps"),
		States: []statefun.State{texts.WithPrefetch(texts.reads), numbers.WithPrefetch(numbers.reads), pairs.WithPrefetch(pairs.reads)},
		Invoke: statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, script string) error {
			for command := range strings.SplitSeq(script, ";") {
				words := strings.Split(command, " ")
				if command == "forget" {
					ctx.Forget()
				} else if err := run[words[1]](ctx, strings.TrimSuffix(words[0], "!"), words[2:]); err != nil {
					return err
				}
			}
			return nil
		})),
	}
}

type pair struct {
	At   time.Time
	Text string
}

func (p pair) String() string { return fmt.Sprintf("%d/%s", p.At.UnixMicro(), p.Text) }

func parsePair(word string) pair {
	micros, text, _ := strings.Cut(word, "/")
	return pair{time.UnixMicro(parseInteger(micros)).UTC(), text}
}

func parseInteger(word string) int64 {
	n, _ := strconv.ParseInt(word, 10, 64)
	return n
}

// A scriptedMap runs the commands for one map.
type scriptedMap[K comparable] struct {
	function *function
	*statefun.MapSpec[K, string]
	parseKey func(word string) K
}

func (m scriptedMap[K]) parseKeys(words []string) (keys []K) {
	for _, word := range words {
		keys = append(keys, m.parseKey(word))
	}
	return keys
}

func (m scriptedMap[K]) parseRange(words []string) statefun.Range {
	bound := func(word string) any {
		if word == "*" {
			return nil
		}
		return m.parseKey(word)
	}
	return statefun.Range{Start: bound(words[0]), Stop: bound(words[1]), Limit: int(parseInteger(words[2])), Reverse: words[3] == "true"}
}

func (m scriptedMap[K]) reads(_ *statefun.Context, message statefun.Message) (keys []K, ranges []statefun.Range) {
	script, _ := statefun.String.From(message)
	for command := range strings.SplitSeq(script, ";") {
		switch words := strings.Split(command, " "); {
		case words[0] == "get!" && words[1] == m.Name():
			keys = append(keys, m.parseKeys(words[2:])...)
		case words[0] == "range!" && words[1] == m.Name():
			ranges = append(ranges, m.parseRange(words[2:]))
		}
	}
	return keys, ranges
}

func (m scriptedMap[K]) run(ctx *statefun.Context, verb string, words []string) (err error) {
	var found []statefun.Entry[K, string]
	switch verb {
	case "put":
		m.Set(ctx, m.parseKey(words[0]), words[1])
	case "del":
		m.Remove(ctx, m.parseKey(words[0]))
	case "clear":
		m.Clear(ctx)
	case "get":
		found, err = m.get(ctx, m.parseKeys(words))
		m.show(ctx, found)
	case "range":
		found, err = m.Range(ctx, m.parseRange(words))
		m.show(ctx, found)
	}
	return err
}

func (m scriptedMap[K]) get(ctx *statefun.Context, keys []K) (found []statefun.Entry[K, string], err error) {
	if len(keys) == 1 {
		value, present, err := m.Lookup(ctx, keys[0])
		if present {
			found = append(found, statefun.Entry[K, string]{Key: keys[0], Value: value})
		}
		return found, err
	}
	values, err := m.LookupMany(ctx, keys...)
	for _, key := range keys {
		if value, present := values[key]; present {
			found = append(found, statefun.Entry[K, string]{Key: key, Value: value})
		}
	}
	return found, err
}

// show also runs after a read that has ended the call. That output must have no effect.
func (m scriptedMap[K]) show(ctx *statefun.Context, found []statefun.Entry[K, string]) {
	line := "found"
	for _, e := range found {
		line += fmt.Sprintf(" %v=%s", e.Key, e.Value)
	}
	m.function.egress(ctx, line)
}
