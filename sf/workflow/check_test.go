package workflow_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/check"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// A Checked is a workflow whose code is a setting, and whose signal has the type S.
type Checked[S any] struct {
	Code func(*workflow.Context) error `state:"-"`
	Note workflow.Signal[S]
}

func (c *Checked[S]) Run(ctx *workflow.Context, _ storyStart) error { return c.Code(ctx) }

func sleeps(d time.Duration, shown string) func(*workflow.Context) error {
	return func(ctx *workflow.Context) error {
		ctx.Show(shown)
		return ctx.Sleep(d)
	}
}

func checkedApp[S any](code func(*workflow.Context) error, inputs ...sf.Input) *sf.App {
	return sf.New("story", workflow.Func("flow", Checked[S]{Code: code}, append(inputs, workflow.Web())...))
}

func recordOf(typename, value string) storyLine {
	return storyLine{[]string{"message", "-", typename}, value}
}

var checkedStart = recordOf("story/Start", `{"text":""}`)

const exportHead = `{"export":{}}` + "\n"

// exportOf returns the lines that an address has in an export after some messages.
func exportOf(t *testing.T, app *sf.App, address string, messages ...storyLine) string {
	t.Helper()
	h, _, err := app.Handler(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	states, export := storyStates{}, &strings.Builder{}
	answer, err := states.askAt(h, address, messages)
	if err != nil {
		t.Fatal(err)
	}
	states.apply(answer)
	at := storyAddress(address)
	for _, name := range slices.Sorted(maps.Keys(states)) {
		if s := states[name]; s.words != nil {
			json.NewEncoder(export).Encode(map[string]any{"function": at.Type.String(), "id": at.ID, "state": name, "type": s.words[2], "bytes": []byte(s.value)})
		}
	}
	return export.String()
}

// expectCheck looks for texts in the table, the warnings and the error, with single blanks.
func expectCheck(t *testing.T, app *sf.App, export string, want ...string) {
	t.Helper()
	var said string
	declared, err := sf.PlanOf(app)
	if err == nil {
		var report *check.Report
		if report, err = check.Export(t.Context(), declared, strings.NewReader(export), io.Discard); err == nil {
			text, _ := json.Marshal(report)
			said = report.Table() + string(text) + " warnings: [" + strings.Join(report.Warnings, "; ") + "]"
		}
	}
	if err != nil {
		said = "error: " + err.Error()
	}
	for _, text := range want {
		if !strings.Contains(strings.Join(strings.Fields(said), " "), text) {
			t.Errorf("the check does not say %q:\n%s", text, said)
		}
	}
}

func TestCheckReplaysTheRunsOfAnExport(t *testing.T) {
	first, second := sleeps(time.Hour, "a"), sleeps(2*time.Hour, "a")
	old := checkedApp[storyNote](first)
	long := recordOf("story/Start", `{"text":"`+strings.Repeat("x", 9000)+`"}`) // It needs a page.
	export := exportHead + exportOf(t, old, "story/flow/a", checkedStart) + exportOf(t, old, "story/flow/b", long)
	expectCheck(t, old, export, "story/flow 1 2 a sleep", "Runs checked: 2. Runs that fit no version of the code: 0.", "warnings: []",
		`{"runs":2,"misfits":0,"groups":[{"function":"story/flow","version":"1","detail":"sleep","example":"a","runs":2}]}`)
	expectCheck(t, checkedApp[storyNote](second), export, `NONE 2 a "sleep" gets another value than in the run (workflow/check_test.go:`, `"misfits":2`, `"version":null`)
	expectCheck(t, checkedApp[storyNote](second, workflow.Version(2)), export, "NONE 2 a the run is of version 1, which this code lacks")
	earlier := workflow.Earlier(1, func(_ *Checked[storyNote], ctx *workflow.Context, _ storyStart) error { return first(ctx) })
	expectCheck(t, checkedApp[storyNote](second, workflow.Version(2), earlier), export, "story/flow 1 2 a sleep", "warnings: []")
	expectCheck(t, checkedApp[storyNote](second, workflow.SameSteps(1)), export, "SameSteps(1) 2", `"edited":{"a":"sleep","b":"sleep"}`, `[story/flow/"a" has begun a step`)
	expectCheck(t, checkedApp[storyNote](sleeps(time.Hour, "b")), export, `"misfits":0`, "would now have another value of Show")
	expectCheck(t, checkedApp[storyNote](func(*workflow.Context) error { panic("boom") }), export, "NONE 2", "boom")

	lines := slices.Collect(strings.Lines(export))
	slices.Reverse(lines)
	expectCheck(t, old, strings.Join(lines, ""), `"runs":2,"misfits":0`)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	io.WriteString(w, export)
	w.Close()
	expectCheck(t, old, packed.String(), `"runs":2,"misfits":0`)
	expectCheck(t, old, packed.String()[:packed.Len()-4], "error: line", "unexpected EOF")
}

func TestCheckClaimsNothingOfWhatItHasNotRead(t *testing.T) {
	app := checkedApp[storyNote](sleeps(time.Hour, "a"))
	run := exportOf(t, app, "story/flow/a", recordOf("story/Start", `{"text":"`+strings.Repeat("x", 9000)+`"}`))
	without := func(state string) string {
		return exportHead + strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(run)), func(l string) bool { return strings.Contains(l, `"state":"`+state+`"`) }), "")
	}
	expectCheck(t, app, "", "error: the export lacks its first line")
	expectCheck(t, app, run, "error: the export lacks its first line")
	expectCheck(t, app, "PAR1…", "error: the export is Parquet")
	expectCheck(t, app, exportHead+run[:len(run)-20], "error: line 4 is no line of 'state export'")
	expectCheck(t, app, without("journal"), "NONE 1 a the export has states of a run without its journal")
	expectCheck(t, app, without("journal_1"), "NONE 1 a a part of the journal is missing")
	expectCheck(t, app, without("status"), `"runs":1,"misfits":0`)
	expectCheck(t, app, exportHead+strings.ReplaceAll(run, `"story/flow"`, `"story/gone"`), "story/gone NONE 1 a the application has no such workflow")
	foreign := strings.ReplaceAll(run, `"story/flow"`, `"other/flow"`)
	expectCheck(t, app, exportHead+foreign, "error: the runs of other/flow were not checked")
	expectCheck(t, app, exportHead+foreign+run, `"runs":1,`, "[the runs of other/flow were not checked")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	declared, _ := sf.PlanOf(app)
	if report, err := check.Export(ctx, declared, strings.NewReader(exportHead+run), io.Discard); err == nil {
		t.Errorf("an interrupted check says %+v", report)
	}
}

type countedNote struct {
	Text int `json:"text"`
}

func (countedNote) TypeName() string { return "story/Note" }

type grownNote struct {
	Text string `json:"text"`
	By   string `json:"by"`
}

func (grownNote) TypeName() string { return "story/Note" }

func TestCheckReadsTheSignalsThatWait(t *testing.T) {
	code, note := sleeps(time.Hour, "a"), recordOf("story/Note", `{"text":"late"}`)
	old := checkedApp[storyNote](code)
	export := exportHead + exportOf(t, old, "story/flow/a", checkedStart, note) + exportOf(t, old, "story/flow/early", note)
	expectCheck(t, old, export, `"runs":1,"misfits":0`)
	expectCheck(t, checkedApp[countedNote](code), export, "NONE 2 a a story/Note that waits in the inbox cannot be read")
	expectCheck(t, checkedApp[storyReply](code), export, "NONE 2 a a story/Note waits in the inbox, and is no signal of this code")
	expectCheck(t, checkedApp[grownNote](code), export, `"misfits":0`) // The run reads the new field as empty, and goes on.

	large := recordOf("story/Note", `{"text":"`+strings.Repeat("x", 100_000)+`"}`)
	expectCheck(t, old, exportHead+exportOf(t, old, "story/flow/a", checkedStart, large, large), `"misfits":0`, "only their types were checked")
}

// A CheckedParent waits for a CheckedChild, which returns R.
type CheckedParent[R any] struct {
	Child workflow.Child[CheckedChild[R], storyStart, R]
}

func (p *CheckedParent[R]) Run(ctx *workflow.Context, start storyStart) error {
	_, err := p.Child.Run(ctx, "c", start)
	return err
}

type CheckedChild[R any] struct{}

func (*CheckedChild[R]) Run(ctx *workflow.Context, _ storyStart) (result R, err error) {
	return result, ctx.Sleep(time.Hour)
}

func family[R any](inputs ...sf.Input) *sf.App {
	return sf.New("story", workflow.Func("flow", CheckedParent[R]{}, workflow.Web()), workflow.Func("child", CheckedChild[R]{}, inputs...))
}

func TestCheckFindsAParentThatCannotReadTheResultOfItsChild(t *testing.T) {
	old := family[string]()
	export := exportHead + exportOf(t, old, "story/flow/a", checkedStart) + exportOf(t, old, "story/child/c", checkedStart)
	expectCheck(t, old, export, "story/flow 1 1 a call story/child Start", `"misfits":0`)
	earlier := workflow.Earlier(1, func(_ *CheckedChild[storyReply], ctx *workflow.Context, _ storyStart) (string, error) {
		return "", ctx.Sleep(time.Hour)
	})
	expectCheck(t, family[storyReply](workflow.Version(2), earlier), export, "story/child 1 1 c sleep",
		"story/flow NONE 1 a it waits for a story/Reply, and its child of story/child is on a version that returns a io.statefun.types/string")
}
