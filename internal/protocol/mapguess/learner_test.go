package mapguess

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

func order(message string) []byte {
	return protocol.AppendIngressInvocation(nil, "shop/Order", []byte(message))
}

func learnerOf(keyType string) *Learner { return NewLearner(mapstate.Type(keyType, "shop/Entry")) }

func guess(l *Learner, invocations ...[]byte) []string { return slices.Collect(l.Keys(invocations)) }

func intKey(n int64) string {
	key, _ := mapkey.Encode(mapkey.Int, n)
	return key
}

func TestOneRequestTeachesTheFieldOfAKey(t *testing.T) {
	for name, c := range map[string]struct{ keyType, first, asked, next, want string }{
		"other spacing":     {"text", `{"id":"a","n":"x"}`, "a", "\n{\"n\": \"y\",\n \"id\" : \"b\"}", "b"},
		"nested":            {"text", `{"id":"x","user":{"id":"a"}}`, "a", `{"user":{"id":"b"},"id":"y"}`, "b"},
		"a list":            {"text", `{"lines":[{"sku":"a"}]}`, "a", `{"lines":[{"sku":"b","n":1},{"sku":"c"}]}`, "b c"},
		"names":             {"text", `{"lines":{"a":1}}`, "a", `{"lines":{"b":1,"c":2}}`, "b c"},
		"escapes":           {"text", `{"id":"\u00e9"}`, "é", `{"id":"\"\ud83d\ude00\\"}`, `"😀\`},
		"illegal keys":      {"text", `["a"]`, "a", `["\u0000","` + strings.Repeat("k", 128) + `",null,"b"]`, "b"},
		"a number as text":  {"text", `{"id":7}`, "7", `{"id":8}`, "8"},
		"integers":          {"int", `[0]`, intKey(0), `[-5,1.5,9223372036854775808,"6"]`, intKey(-5) + " " + intKey(6)},
		"a time":            {"time", `["2020-01-01T00:00:00Z"]`, "2020-01-01T00:00:00.000000000Z", `["2021-01-01T02:00:00.5+01:00"]`, "2021-01-01T01:00:00.500000000Z"},
		"the whole message": {"text", "a", "a", "b", "b"},
		"an SDK's text":     {"text", "\x0a\x01a", "a", "\x0a\x02bc", "bc"},
		"an SDK's int":      {"int", "\x0d\x07\x00\x00\x00", intKey(7), "\x0d\xff\xff\xff\xff", intKey(-1)},
		"nested protobuf":   {"int", "\x08\x01\x12\x02\x08\x07", intKey(7), "\x08\x02\x12\x02\x08\x09", intKey(9)},
		"a computed key":    {"text", `{"id":"a"}`, "A", `{"id":"b"}`, ""},
		"a tuple":           {"text,text", `{"id":"a\u0001b"}`, "a\x01b", `{"id":"b"}`, ""},
	} {
		l := learnerOf(c.keyType)
		learned := l.Learn(order(c.first), []string{c.asked})
		got := guess(l, order(c.next), protocol.AppendIngressInvocation(nil, "shop/Other", []byte(c.next)))
		if learned != (c.want != "") || strings.Join(got, " ") != c.want {
			t.Errorf("%s: learned: %t; the guess is %q, want %q", name, learned, got, c.want)
		}
	}
}

// numbered returns a message in which each field has its number as its value.
func numbered(fields int) []byte {
	var parts []string
	for n := range fields {
		parts = append(parts, fmt.Sprintf(`"f%d":%[1]d`, n))
	}
	return order("{" + strings.Join(parts, ",") + "}")
}

func TestALearnerEqualsAPlainTableOfCredits(t *testing.T) {
	random, l, message, credits := rand.New(rand.NewPCG(1, 0)), learnerOf("text"), numbered(10), map[string]int{}
	for step := range 2000 {
		key, calls := fmt.Sprint(random.IntN(10)), random.IntN(callsPerMatch/2)
		l.Learn(message, []string{key})
		credits[key] += callsPerMatch
		for range calls {
			l.CountCall()
		}
		for each := range credits {
			credits[each] -= calls
		}
		maps.DeleteFunc(credits, func(_ string, left int) bool { return left < 0 })
		if got, want := guess(l, message), slices.Sorted(maps.Keys(credits)); !slices.Equal(got, want) {
			t.Fatalf("step %d: the guess is %q, want %q", step, got, want)
		}
	}
}

func TestFieldsAndTheirCreditsAreBounded(t *testing.T) {
	l, message := learnerOf("text"), numbered(2*mostFields)
	for n := range 2 * mostCredit / callsPerMatch {
		l.Learn(message, []string{"0", fmt.Sprint(n)})
	}
	if got := guess(l, message); len(got) != mostFields || got[0] != "0" {
		t.Errorf("the guess is %q, want %d keys with the most frequent one", got, mostFields)
	}
	for range mostCredit + 1 {
		l.CountCall()
	}
	if got := guess(l, message); len(got) > 0 {
		t.Errorf("the keys %q are still guessed", got)
	}
}
