package workflow

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

const (
	pagedEntries = `{"n":-1,"name":"","result":{"type":"shop/Place","value":"tea"}}
{"n":1,"name":"run ask","failures":1,"error":"503","took":40,"done":1,"at":3000,"result":{"type":"json","value":"yes"}}
{"name":"receive Approve"}
{"n":2,"name":"run pay","turn":1}
`
	headEntries = `{"n":2,"name":"run pay","turn":1,"failures":3,"error":"no","took":7,"done":2,"at":9000,
		"result":{"type":"statefun.workflow/Failure","value":{"reason":"no"}}},
		{"n":3,"name":"run tell","turn":2,"undo":true,"failures":1,"error":"busy","due":9500}`
)

// paged reads a run whose first page ends after so many bytes of the lines.
func paged(typename, state, lines string, first int, change func(pages map[string]string)) (*Run, error) {
	run := &Run{}
	head := fmt.Sprintf(`{"format":2,"run":"ab","began":1000,"start":{"type":"shop/Place"},"pages":[%d,%d],"steps":[%s],"end":{"state":"failed","reason":"no"}}`,
		first, len(lines)-first, headEntries)
	pages := map[string]string{state + "_1": lines[:first], state + "_2": lines[first:], state + "_3": "of an earlier run"}
	change(pages)
	return run, errors.Join(run.Add(typename, []byte(head)), run.ReadPages(func(name string) ([]byte, error) { return []byte(pages[name]), nil }))
}

func TestPagesMayEndAnywhereAndLaterEntriesCount(t *testing.T) {
	t.Parallel()
	for _, kind := range [][3]string{{JournalType, "journal", "open"}, {HistoryType, "history", "abandoned"}} {
		want := []string{kind[2] + " 0 0s", `done 2 40ms "yes" 503`, "failed 3 7ms no no", kind[2] + " 1 0s  busy"}
		for first := range len(pagedEntries) {
			run, err := paged(kind[0], kind[1], pagedEntries, first, func(map[string]string) {})
			var got []string
			for _, s := range run.Timeline() {
				got = append(got, strings.TrimSpace(fmt.Sprintln(s.State, s.Attempts, s.Took(), s.Outcome(), s.Error)))
			}
			if start := run.Current().Start.Text(); err != nil || !slices.Equal(got, want) || start != `shop/Place "tea"` {
				t.Fatalf("with a page of %d bytes the %s has the start %s and the steps\n%q, want\n%q: %v", first, kind[1], start, got, want, err)
			}
		}
	}
}

func TestDamagedPagesGiveNoSteps(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(map[string]string){
		"journal_1 has 0 bytes": func(pages map[string]string) { delete(pages, "journal_1") },
		"entry 1 in the pages":  func(pages map[string]string) { pages["journal_1"] = "{{{" },
		"step 2 is missing": func(pages map[string]string) {
			pages["journal_2"] = strings.Replace(pages["journal_2"], `"n":1`, `"n":9`, 1)
		},
	} {
		run, err := paged(JournalType, "journal", pagedEntries, 3, change)
		if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), want) || len(run.Timeline()) > 0 {
			t.Errorf("%d steps and the error %v, want %s", len(run.Timeline()), err, want)
		}
	}
}

func TestAHistoryOutlivesItsResultAndIsNotTakenForALaterRun(t *testing.T) {
	t.Parallel()
	run, _ := paged(HistoryType, "history", pagedEntries, 3, func(map[string]string) {})
	if got := run.Outcome(); got.State != Failed || got.Result.Text() != FailureType+` {"reason":"no"}` || run.Earlier() != nil {
		t.Errorf("the outcome is %+v", got)
	}
	run.Ended = &Ended{Run: "cd", State: Done}
	if len(run.Timeline()) > 0 || run.Outcome().State != Done || run.Earlier() == nil || len(run.Past().Timeline()) != 4 {
		t.Errorf("the later run has the steps %+v, and the earlier one %+v", run.Timeline(), run.Past().Timeline())
	}
}
