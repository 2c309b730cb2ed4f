package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
)

// renderedPrograms is an application with all programs of the file in PROGRAMS.
const renderedPrograms = `
import sys
sys.path.insert(0, "../python")
from random_programs import HEAD, PROGRAMS, source_of
exec(HEAD + "".join(map(source_of, PROGRAMS)))
`

// renderedSlot is SLOT of that application. It is so long that the calls of a busy machine change no result.
const renderedSlot = 10 * time.Minute

func TestRandomProgramsInPythonHaveTheirLiveResultsWithTheDerivedModule(t *testing.T) {
	s, began := newKiosk(t), time.Now().Add(-12*time.Hour)
	var all []*programs.Program
	for _, seed := range []uint64{0, 1, 2, 4, 5, 6, 10, 14, 18, 22} { // those of the kind AnyWay may differ
		p, prefix := programs.New(seed), s.topic(fmt.Sprint(seed, "-"))
		for _, topic := range programs.Topics(prefix)[:2] {
			s.cluster.createTopic(t, topic, 2)
		}
		records := programs.Group{p}.Input(prefix, began, 0, p.Slots)
		for _, record := range records {
			record.Timestamp = began.Add(time.Duration(record.Timestamp.Sub(began).Nanoseconds() * int64(renderedSlot/programs.Slot)))
		}
		s.cluster.send(t, records...)
		all = append(all, p)
	}
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	s.file = filepath.Join(t.TempDir(), "rendered.py")
	for file, content := range map[string][]byte{s.file: []byte(renderedPrograms), s.file + ".json": text} {
		if err := os.WriteFile(file, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	topic, env := s.topic(programs.ResultsTopic), "PROGRAMS="+s.file+".json"
	s.cluster.createTopic(t, topic, 2)
	results := s.cluster.read(t, topic)
	s.deploy(currentSDK, env)
	s.generate(env)
	s.startReady()
	for _, p := range all {
		for key, want := range p.Results {
			if p.Kind == programs.Requests && !strings.HasPrefix(key, "f0/") { // a second request may come late
				continue
			}
			got := programs.Results{}
			for _, record := range results.Until(t, "the results of "+key, func([]*kgo.Record) bool { return len(results.Of(topic, key)) >= len(want) }) {
				got.Add(record)
			}
			if !slices.Equal(got[key], want) {
				t.Errorf("%s has\n%v, and live\n%v", key, got[key], want)
			}
		}
	}
}
