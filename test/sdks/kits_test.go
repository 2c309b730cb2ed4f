package sdks

import (
	"encoding/json"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// kitStep is a step for the programs that play scripts on a test kit; see functions/own/kit.go.
type kitStep struct {
	Begin bool
	ID    string
	Send  []string
	Want  map[string]int
}

// TestKitsAreLikeTheWorker plays the scripts that all SDKs run through a worker on the test kits of this project's SDKs, so that a test which passes there
// says something of the worker.
func TestKitsAreLikeTheWorker(t *testing.T) {
	t.Parallel()
	programs := programsOf(t)
	for _, sdk := range sdks.All() {
		if sdk.Name != sdks.Own && sdk.Name != sdks.OwnPython {
			continue
		}
		t.Run(sdk.Name, func(t *testing.T) {
			t.Parallel()
			p := programs[sdk.Name]
			cmd := exec.CommandContext(t.Context(), p.Command[0], append(slices.Clone(p.Command[1:]), "kit", sdk.Name, outTopic(sdk), "1", t.TempDir(), "")...)
			cmd.Env, cmd.Stderr = append(os.Environ(), p.Env...), t.Output()
			in, err := cmd.StdinPipe()
			if err != nil {
				t.Fatal(err)
			}
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			steps, answers := json.NewEncoder(in), json.NewDecoder(out)
			for _, sc := range slices.Concat(conformance, timed) {
				playOnKit(t, sdk, sc, steps, answers)
			}
			if err := in.Close(); err != nil {
				t.Error(err)
			}
			if err := cmd.Wait(); err != nil {
				t.Error(err)
			}
		})
	}
}

func playOnKit(t *testing.T, sdk sdks.SDK, sc script, to *json.Encoder, from *json.Decoder) {
	t.Helper()
	id := sc.name
	want := map[string][]string{}
	steps, _ := sc.of(sdk)
	for i, st := range steps {
		s := kitStep{Begin: i == 0, ID: id, Want: map[string]int{}}
		for _, text := range st.send {
			s.Send = append(s.Send, strings.ReplaceAll(text, "%", id))
		}
		for _, line := range st.want {
			at, text := id, strings.ReplaceAll(line, "%", id)
			if rest, found := strings.CutPrefix(text, "@"); found {
				at, text, _ = strings.Cut(rest, " ")
				at = id + "-" + at
			}
			if text == "0x0d07000000" { // how the suite shows bytes that are no text
				text = "\x0d\x07\x00\x00\x00"
			}
			want[at] = append(want[at], text)
			s.Want[at] = len(want[at])
		}
		if err := to.Encode(s); err != nil {
			t.Fatal(err)
		}
		var shown map[string][]string
		if err := from.Decode(&shown); err != nil {
			t.Fatalf("%s: %v", sc.name, err)
		}
		if !reflect.DeepEqual(shown, want) {
			t.Errorf("%s: after step %d the kit has %.2000q, the worker %.2000q", sc.name, i+1, shown, want)
			return
		}
	}
}
