package statefun_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

type hourlyTips struct {
	Hour  int64
	Cents []int
}

var hourlyTipsType = statefun.JSON[hourlyTips]("taxi/Tips")

func tipAt(hour int64, cents int) statefun.TypedValue {
	return hourlyTipsType.Of(hourlyTips{hour, []int{cents}})
}

// tipWindows puts each message into two windows, and publishes the values of the results.
func tipWindows[V any](add func(*V, hourlyTips) error) statefun.Function {
	return statefun.Windows[hourlyTips, V]{
		Message: hourlyTipsType, Size: 2 * time.Hour, Every: time.Hour, Add: add,
		Time: func(m hourlyTips) time.Time { return time.Unix(3600*m.Hour, 0) },
		Result: func(ctx *statefun.Context, w statefun.Window[V]) error {
			ctx.Egress("taxi/out", statefun.KafkaRecord{Topic: "tips", Value: fmt.Append(nil, w.Value)})
			return nil
		},
	}.Function(driverAda.Type)
}

func publishedTips(h *statefuntest.Harness) (values []string) {
	for _, r := range h.Kafka("taxi/out") {
		values = append(values, string(r.Value))
	}
	return values
}

// Each decoding makes a new value.
func TestABatchReadsAndWritesTheValueOfAWindowOnce(t *testing.T) {
	const messages = 40
	seen := map[*int]bool{}
	f := tipWindows(func(c *int, _ hourlyTips) error {
		*c++
		seen[c] = true
		return nil
	})
	h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Seed(1))
	h.SendAll(driverAda, slices.Repeat([]statefun.TypedValue{tipAt(5, 1)}, messages)...)
	h.Advance(3 * time.Hour)
	results, batches := publishedTips(h), len(seen)/2
	if want := fmt.Sprint(messages); batches > messages/2 || !slices.Equal(results, []string{want, want}) {
		t.Errorf("got %v in %d batches, want twice %s in far fewer than %d", results, batches, want, messages)
	}
}

// mergeTips keeps a part of the first message, and refuses 0 cents after it has changed the value.
func mergeTips(sum *[]int, m hourlyTips) error {
	if *sum == nil {
		*sum = m.Cents
	} else {
		(*sum)[0] += 100 + m.Cents[0]
	}
	if m.Cents[0] == 0 {
		return &statefun.InvalidMessageError{Err: errors.New("no tip")}
	}
	return nil
}

// evenSum is rounded down when it is stored.
type evenSum int

func (s evenSum) MarshalJSON() ([]byte, error) { return json.Marshal(int(s) / 2 * 2) }

func (s *evenSum) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, (*int)(s)) }

func TestBatchesChangeNeitherStoredWindowsNorResults(t *testing.T) {
	type bounds struct {
		Start int64 `json:"start"`
		End   int64 `json:"end"`
	}
	type withScratch struct {
		Sum     int
		Scratch int `json:"-"`
	}
	recent := statefun.ValueOf(windowtimer.RecentState, statefun.JSON[json.RawMessage](windowtimer.RecentType))
	open := statefun.MapBy[bounds](windowtimer.OpenMap, statefun.JSON[json.RawMessage](windowtimer.EntryType))
	merging := tipWindows(mergeTips)
	for name, f := range map[string]statefun.Function{
		"invalid messages": merging,
		"ignored failures": {Type: merging.Type, States: merging.States, Invoke: func(ctx *statefun.Context, m statefun.Message) error {
			_ = merging.Invoke(ctx, m)
			return nil
		}},
		"an encoding that rounds": tipWindows(func(sum *evenSum, m hourlyTips) error {
			*sum += evenSum(m.Cents[0])
			return nil
		}),
		"a field that is not stored": tipWindows(func(v *withScratch, m hourlyTips) error {
			v.Scratch += m.Cents[0]
			v.Sum += v.Scratch
			return nil
		}),
	} {
		run := func(seed uint64, together int) (seen []string) {
			h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Seed(seed), statefuntest.KeepDeadLetters())
			random := rand.New(rand.NewPCG(seed, 0))
			for range 2 { // The second round corrects closed windows.
				messages := make([]statefun.TypedValue, 40)
				for i := range messages {
					messages[i] = tipAt(random.Int64N(9), random.IntN(10))
				}
				messages[20] = statefun.Encoded("taxi/Tips", []byte("{"))
				messages[30] = statefun.AnswerType.Of(statefun.Answer{Status: 200})
				for some := range slices.Chunk(messages, together) {
					h.SendAll(driverAda, some...)
				}
				stored, _ := statefuntest.State(h, driverAda, recent)
				seen = append(seen, string(stored), fmt.Sprint(len(h.DeadLetters())))
				for _, e := range statefuntest.Entries(h, driverAda, open) {
					seen = append(seen, string(e.Value))
				}
				h.Advance(3 * time.Hour)
			}
			return append(seen, publishedTips(h)...)
		}
		for seed := range uint64(5) {
			if got, want := run(seed, 40), run(seed, 1); !slices.Equal(got, want) {
				t.Errorf("%s, seed %d: got\n%v, want\n%v", name, seed, got, want)
			}
		}
	}
}
