package calls

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const (
	tipsSize  = 3 * time.Second
	tipsEvery = 2 * time.Second
	tipsKeep  = time.Minute
)

type tippedFare struct {
	Time time.Time
	Tip  int64
}

// A tipsLab adds up random fares in hopping windows, and knows the sums of a plain calculation.
type tipsLab struct {
	*lab.Lab
	random *rand.Rand
	want   map[string]int64 // by the id and the start
}

func newTipsLab(t *testing.T, order string, embedded bool) *tipsLab {
	handler, err := statefun.NewHandler(statefun.Windows[tippedFare, int64]{
		Message: statefun.JSON[tippedFare]("test/command"),
		Size:    tipsSize, Every: tipsEvery, Grace: time.Second, Keep: tipsKeep, Early: 2 * time.Second,
		Time: func(f tippedFare) time.Time { return f.Time },
		Add:  func(sum *int64, f tippedFare) error { *sum += f.Tip; return nil },
		Result: func(ctx *statefun.Context, w statefun.Window[int64]) error {
			value, err := json.Marshal(w)
			ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Key: fmt.Sprint(ctx.Self().ID, " ", w.Start.Unix()), Value: value})
			return err
		},
	}.Function("test/f"))
	if err != nil {
		t.Fatal(err)
	}
	server := memnet.NewServer(handler)
	t.Cleanup(server.Close)
	text := lab.Replaced("http://localhost:1/", server.URL, "  id: app\n", "  id: app\n  backlogOrder: "+order+"\n")
	l := lab.New(t, lab.Setting{Module: text, Change: func(c *worker.Config) {
		c.Functions = nil
		if embedded {
			c.Functions = statefun.InProcess(handler)
		}
	}}, nil)
	return &tipsLab{Lab: l, random: rand.New(rand.NewPCG(uint64(len(t.Name())), 0)), want: map[string]int64{}}
}

// drive writes fares for five seconds, into any partition. Their times are present, late, years old or far ahead.
func (l *tipsLab) drive() {
	const year = 365 * 24 * time.Hour
	for range 10 {
		l.PutMany("in", l.random.Int32N(2), 6, func(int) (string, string) {
			age := []time.Duration{0, 0, 8 * time.Second, 40 * year, -100 * year}[l.random.IntN(5)] + time.Duration(l.random.Int64N(3e9))
			id, fare := lab.IDIn(l.random.Int32N(2), 2, l.random.IntN(2)), tippedFare{time.Now().Add(-age).UTC(), 1 + l.random.Int64N(1e9)}
			for start := fare.Time.Truncate(tipsEvery); fare.Time.Sub(start) < tipsSize; start = start.Add(-tipsEvery) {
				l.want[fmt.Sprint(id, " ", start.Unix())] += fare.Tip
			}
			value, _ := json.Marshal(fare)
			return id, string(value)
		})
		time.Sleep(500 * time.Millisecond)
	}
}

// sums returns the windows whose last result is final, and how many final results were corrected.
func (l *tipsLab) sums() (sums map[string]int64, corrected int) {
	sums = map[string]int64{}
	for key, results := range l.Outputs() {
		for revision, text := range results {
			var w statefun.Window[int64]
			switch err := json.Unmarshal([]byte(text), &w); {
			case err != nil || w.Revision != revision:
				l.T.Fatalf("the revisions of %s are %v: %v", key, results, err)
			case w.Final && revision == len(results)-1:
				sums[key] = w.Value
			case w.Final:
				corrected++
			}
		}
	}
	return sums, corrected
}

// driveThroughFailures has two workers run, stop, catch up, and one of them die.
func (l *tipsLab) driveThroughFailures() {
	other := l.Beside("w2")
	l.Start()
	other.Start()
	l.Until("each has a partition", func() bool { return l.Owns(0) && other.Owns(1) || l.Owns(1) && other.Owns(0) })
	l.drive()
	if first, second := l.Stop(), other.Stop(); first != nil || second != nil {
		l.T.Fatal(first, second)
	}
	l.drive()
	l.Start()
	other.Start()
	l.drive()
	other.KillAndWipe()
	l.drive()
}

func TestWindowsEqualAPlainCalculationThroughAStopAndAKill(t *testing.T) {
	for name, c := range map[string]struct {
		order    string
		embedded bool
	}{"remote by arrival": {"arrival", false}, "remote by time": {"time", false}, "embedded by arrival": {"arrival", true}, "embedded by time": {"time", true}} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newTipsLab(t, c.order, c.embedded)
			l.driveThroughFailures()
			time.Sleep(tipsKeep + time.Minute)
			if got, corrected := l.sums(); !maps.Equal(got, l.want) || corrected == 0 {
				t.Errorf("after %d corrections, the sums are\n%v, want\n%v", corrected, got, l.want)
			}
			for row := range l.Rows() {
				if row.Key[0] == state.KindValue {
					t.Fatalf("the row %q has outlived Keep", row.Key)
				}
			}
		})
	}
}
