package sim

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
)

// serverOutage runs programs live, on two workers that call them over HTTP. Their server is down in
// the slots [from, to). The programs have to be few, or their addresses would open a circuit.
func serverOutage(t *testing.T, g programs.Group, application string, from, to int) *programRun {
	handler, err := statefun.NewHandler(programs.Functions("test/out", "", g...)...)
	if err != nil {
		t.Fatal(err)
	}
	server := lab.NewMortalServer(t, http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		time.Sleep(5 * time.Millisecond)
		handler.ServeHTTP(w, in)
	}))
	text := lab.Replaced("  id: app\n", "  id: app\n"+application) + g.Module("", server.URL, "localhost:1", "app")
	text = strings.Replace(text, "http://localhost:1/", server.URL, 1)
	r := &programRun{group: g}
	r.Lab = lab.New(t, lab.Setting{Module: text, Topics: programs.Topics(""), Change: server.Connect}, nil)
	r.All = []*lab.Lab{r.Lab, r.Beside("w2")}
	r.startBoth()
	r.began = time.Now().Add(time.Second)

	r.write(0, from)
	server.Outage.Store([]int64{lab.NoProxy, 502, lab.NoProxy, 503, 504}[g[0].Seed%5])
	r.write(from, to)
	server.Outage.Store(0)
	r.write(to, g.Slots())
	return r
}

func TestRandomProgramsGiveTheirLiveResultsAfterAnOutageOfTheirServer(t *testing.T) {
	eachGroup(t, func(t *testing.T, g programs.Group) []string {
		rng := rand.New(rand.NewPCG(g[0].Seed, 2))
		from := 2 + rng.IntN(10)
		r := serverOutage(t, programs.NewGroup(g[0].Seed, 2), lab.ByTime, from, from+2+rng.IntN(10))
		return r.judge(g[0].Kind != programs.AnyWay)
	})
}

func TestRandomProgramsKeepThePromisesOfTheDefaultOrderWhileTheirServerIsDown(t *testing.T) {
	eachGroup(t, func(t *testing.T, g programs.Group) []string {
		p := g[0]
		for len(deadlinesOf(p)) == 0 { // Few programs have one.
			p = programs.New(p.Seed + programs.Shapes)
		}
		deadlines := deadlinesOf(p)
		from, to := p.Acts[deadlines[0].passedOn].Slot, p.Acts[deadlines[0].timer].Slot+1
		got := serverOutage(t, programs.Group{p}, "", from, to).results()
		if err := p.CheckArrival(got, from); err != nil {
			t.Error(err)
		}
		for _, d := range deadlines {
			results := got[p.Acts[d.timer].At.String()]
			if at := placeOf(d.timer, results); at >= 0 && at < placeOf(d.passedOn, results) {
				t.Errorf("program %d: timer %d has overtaken act %d: %v", p.Seed, d.timer, d.passedOn, results)
			}
		}
		return []string{string(p.Kind)}
	})
}

// A programDeadline has two acts of one address. While the timer runs, another function passes a record
// on to the address by a declared way.
type programDeadline struct{ timer, passedOn int }

func deadlinesOf(p *programs.Program) (all []programDeadline) {
	for _, number := range p.Records {
		record := p.Acts[number]
		to := p.Acts[record.Next].At
		if to.Function <= record.At.Function || !slices.Contains(p.Topics[record.At.Function].Reaches, to.Function) {
			continue
		}
		for _, a := range p.Acts {
			if a.At == to && a.Slot < record.Slot && record.Slot < p.Acts[a.Timer].Slot && placeOf(a.Timer, p.Results[to.String()]) >= 0 {
				all = append(all, programDeadline{a.Timer, record.Next})
			}
		}
	}
	return all
}

// placeOf returns the index of an act's first result, or -1.
func placeOf(act int, results []string) int {
	return slices.IndexFunc(results, func(result string) bool { return strings.HasPrefix(result, fmt.Sprint(act, ":")) })
}
