package main

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// rehearseProgress tells of long work, in lines that suit the log of a pipeline.
type rehearseProgress struct {
	to   io.Writer
	told time.Time
	of   string // how many calls there are, if that is known
}

const rehearseProgressPause = 5 * time.Second

func (p *rehearseProgress) tell(format string, args ...any) {
	if time.Since(p.told) >= rehearseProgressPause {
		p.told = time.Now()
		fmt.Fprintf(p.to, format+"\n", args...)
	}
}

func (p *rehearseProgress) runs(r rehearsal.Runs) {
	further := ""
	if r.Further > 0 {
		further = fmt.Sprintf(", %d further runs", r.Further)
	}
	p.tell("%d%s calls made once, %d twice%s", r.First, p.of, r.Second, further)
}

// rehearsalReasons say why a place is ignored, or a call not rehearsed.
var rehearsalReasons = map[rehearsal.Reason]string{
	rehearsal.Unsteady: "differs from run to run",
	rehearsal.Clock:    "the time of the call",
	rehearsal.Asked:    "by --ignore",
	rehearsal.Masked:   "with masked values",
	rehearsal.TooLarge: "too large to be recorded whole",
	rehearsal.NoAnswer: "that failed outside of the function",
	rehearsal.OldFails: "that the old version fails now",
	rehearsal.Unknown:  "of a newer version of this program",
}

func (r *rehearsed) print(to io.Writer, f *rehearseFlags) error {
	w := bufio.NewWriter(to)
	fmt.Fprintln(w, r.summary())
	if t := r.table(f.functions != nil && !f.functions.Whole()); len(t.rows) > 0 {
		fmt.Fprintln(w)
		if err := t.printWidth(w, terminalColumns(to)); err != nil {
			return err
		}
	}
	if notes := r.notes(f.file); len(notes) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(notes, "\n"))
	}
	return w.Flush()
}

func (r *rehearsed) summary() string {
	line := count(r.Calls, "call")
	if r.Sample != nil {
		line += fmt.Sprintf(" of %s, chosen from %d", count(r.Sample.Kinds, "kind"), r.Sample.Read)
	}
	line += fmt.Sprintf(": %d equal, %d different", r.Equal, r.Different)
	if r.FailAsBefore > 0 {
		line += fmt.Sprintf("; %d of the equal ones failed before, and still do", r.FailAsBefore)
	}
	return line
}

func (r *rehearsed) table(oneFunction bool) *table {
	t := newTable("DIFFERENCE", "FUNCTION", "WHERE", "CALLS", "SMALLEST EXAMPLE")
	add := func(what, function, where string, calls int, example string) {
		if oneFunction {
			function = ""
		}
		t.add(what, oneLine(function), oneLine(where), strconv.Itoa(calls), example)
	}
	for _, d := range r.Differences {
		add(string(d.Kind), d.Function, d.Where, d.Calls, exampleText(d))
	}
	for _, i := range r.Ignored {
		add("ignored", i.Function, i.Where, i.Calls, rehearsalReasons[i.Reason])
	}
	return t
}

// exampleText says which call it is, and what is different.
func exampleText(d *rehearsal.Difference) string {
	e := &d.Example
	call := wording.ShellWord(cut(e.ID, alignedCells))
	if e.Line > 0 {
		call += fmt.Sprintf(", line %d", e.Line)
	} else if !e.Time.IsZero() {
		call += ", " + e.Time.Local().Format(time.TimeOnly)
	}
	before, now := oneLine(e.Before), oneLine(e.Now)
	switch {
	case d.Kind == rehearsal.Order:
		return fmt.Sprintf("%s: %s now comes before %s", call, now, before)
	case d.Kind == rehearsal.StateType:
		before, now = strings.TrimPrefix(before, protocol.SimpleTypes+"/"), strings.TrimPrefix(now, protocol.SimpleTypes+"/")
	case before == "" || now == "":
		return strings.TrimSuffix(call+": "+before+now, ": ")
	}
	return fmt.Sprintf("%s: %s, now %s", call, before, now)
}

// notes say what was not compared, and what became of the file.
func (r *rehearsed) notes(file string) (notes []string) {
	for reason, calls := range r.NotRehearsed {
		notes = append(notes, fmt.Sprintf("not rehearsed: %s %s", count(calls, "call"), rehearsalReasons[reason]))
	}
	slices.Sort(notes)
	if s := r.Sample; s != nil && s.Dropped > 0 {
		notes = append(notes, fmt.Sprintf("not rehearsed: %s of further kinds, for which there is no memory: select fewer with --from", count(s.Dropped, "call")))
	} else if s != nil && s.Reduced {
		notes = append(notes, "the calls are large, so there are fewer of each kind than --per-kind says")
	}
	for i := range r.Gaps {
		when := r.Gaps[i].Sentence(func(t time.Time) string { return t.Local().Format(time.DateTime) })
		notes = append(notes, fmt.Sprintf("gap in %s: %s", count(len(r.Gaps[i].Partitions), "partition"), prose(when)))
	}
	if r.Accepted > 0 {
		notes = append(notes, fmt.Sprintf("%s now has the new answers of %s", oneLine(file), count(r.Accepted, "call")))
	}
	return notes
}
