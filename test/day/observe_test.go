package day

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// An effect is what one attempt of a step has done to the outside world.
type effect struct {
	Step, Order, Key string // Step can have a remark after a colon
	Server           int    // the process id
	Cents, Asked     int
}

type effects []effect

func (all effects) where(keep func(effect) bool) effects {
	return slices.DeleteFunc(slices.Clone(all), func(e effect) bool { return !keep(e) })
}

func (all effects) of(step string) effects {
	return all.where(func(e effect) bool { return e.Step == step })
}

func (all effects) on(server *process.Process) effects {
	return all.where(func(e effect) bool { return e.Server == server.PID() })
}

func (all effects) about(order string) effects {
	return all.where(func(e effect) bool { return e.Order == order })
}

// effects gives all effects so far.
func (s *site) effects() effects {
	text, err := os.ReadFile(filepath.Join(s.folder, "effects.jsonl"))
	if !os.IsNotExist(err) {
		must(s.t, err)
	}
	lines := bytes.Split(text, []byte("\n"))
	for _, line := range lines[len(s.seenEffects) : len(lines)-1] { // the last line is not complete
		var e effect
		must(s.t, json.Unmarshal(line, &e))
		s.seenEffects = append(s.seenEffects, e)
	}
	return s.seenEffects
}

// await waits until nothing is missing, for as long as the number of missing things changes.
func (s *site) await(what string, missing func() int) {
	s.t.Helper()
	look := func() (int, bool) {
		s.supervise()
		n := missing()
		return n, n <= 0
	}
	// The pause before a retry can be as long as one wait's patience.
	for range 2 {
		if _, done := wait.Poll(s.t.Context(), look); done {
			return
		}
	}
	s.t.Fatalf("standstill: waited for %s, with %d missing; status: %v", what, missing(), s.status())
}

func (s *site) until(what string, met func() bool) {
	s.t.Helper()
	s.await(what, func() int {
		if met() {
			return 0
		}
		return 1
	})
}

// missing counts the keys without output. A dead letter, or output in the wrong cluster, ends the
// wait too: the day then goes on, and reports all its findings in the end.
func (s *site) missing(keys []string) (n int) {
	letters, _ := s.deadLetters.All()
	for _, key := range keys {
		if len(s.out.Of("out", key)) > 0 || s.astray != nil && len(s.astray.Of("out", key)) > 0 {
			continue
		}
		_, id, _ := strings.Cut(key, "/")
		if !slices.ContainsFunc(letters, func(r *kgo.Record) bool { return bytes.Contains(r.Value, []byte(strconv.Quote(id))) }) {
			n++
		}
	}
	return n
}

func (s *site) awaitOutput(keys []string) {
	s.t.Helper()
	s.await("output", func() int { return s.missing(keys) })
}

// close stops the site, and gives the values of each key of its output. The topic has one
// partition, so a last record proves that all has been read and that no transaction is open.
func (s *site) close() map[string][]string {
	s.stopWorkers(0, 1)
	s.stopServers(0, 1)
	must(s.t, s.producer.ProduceSync(wait.Context(s.t), &kgo.Record{Topic: "out", Key: []byte("end/day")}).FirstErr())
	s.awaitOutput([]string{"end/day"})
	records, _ := s.out.All()
	values := map[string][]string{}
	for _, r := range records {
		values[string(r.Key)] = append(values[string(r.Key)], string(r.Value))
	}
	return values
}

type trouble struct{ Kind, What, Why, Advice string }

// status is what the command of that name prints.
type status struct {
	Troubles []trouble
	Workers  []struct{ Partitions []json.RawMessage }
}

func (s status) String() string {
	text := fmt.Sprint(len(s.Troubles), " problems")
	for _, t := range s.Troubles {
		text += fmt.Sprintf("\n%s: %s | %s | %s", t.Kind, t.What, t.Why, t.Advice)
	}
	return text
}

// mentions reports whether a problem has the words in its kind, its text or its cause.
func (s status) mentions(words string) bool {
	return slices.ContainsFunc(s.Troubles, func(t trouble) bool { return strings.Contains(t.Kind+" "+t.What+" "+t.Why, words) })
}

// healthy ignores the problems that are reported for a minute after their cause.
func (s status) healthy() bool {
	return !slices.ContainsFunc(s.Troubles, func(t trouble) bool { return t.Kind != "clients-fail" && t.Kind != "requests-fail" })
}

// balanced reports whether no partition has a reason to move.
func (s status) balanced() bool {
	return len(s.Workers) == 2 && len(s.Workers[0].Partitions) == partitions/2 && len(s.Workers[1].Partitions) == partitions/2
}

func (s *site) status() (result status) {
	i := slices.IndexFunc(s.workers[:], func(w *process.Worker) bool { return w != nil })
	if i < 0 {
		return status{Troubles: []trouble{{Kind: "no-answer", What: "no worker runs"}}}
	}
	time.Sleep(250 * time.Millisecond) // a wait must not start the command as fast as it can
	out, err := exec.Command(s.worker, "status", "--output", "json", "--admin", "http://"+s.workers[i].Admin()).Output()
	if unreadable := json.Unmarshal(out, &result); unreadable != nil {
		return status{Troubles: []trouble{{Kind: "no-answer", What: unreadable.Error(), Why: fmt.Sprint(err)}}}
	}
	return result
}
