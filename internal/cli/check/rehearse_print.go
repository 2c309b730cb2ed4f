package check

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// rehearseProgress prints the progress in whole lines, which suit the log of a pipeline.
type rehearseProgress struct {
	to        io.Writer
	printedAt time.Time
	total     string // " of N" if the number of calls is known
}

const rehearseProgressInterval = 5 * time.Second

func (p *rehearseProgress) printThrottled(format string, args ...any) {
	if time.Since(p.printedAt) >= rehearseProgressInterval {
		p.printedAt = time.Now()
		fmt.Fprintf(p.to, format+"\n", args...)
	}
}

func (p *rehearseProgress) printRuns(r rehearsal.Runs) {
	further := ""
	if r.Further > 0 {
		further = fmt.Sprintf(", %d further runs", r.Further)
	}
	p.printThrottled("%d%s calls made once, %d twice%s", r.First, p.total, r.Second, further)
}

// rehearsalReasons say why a place in an answer is ignored, or why a call is not rehearsed.
var rehearsalReasons = map[rehearsal.Reason]string{
	rehearsal.Unsteady: "differs from run to run",
	rehearsal.Clock:    "the time of the call",
	rehearsal.Asked:    "by --ignore",
	rehearsal.SDKMark:  "a mark that only one version of the SDK writes",
	rehearsal.Masked:   "with masked values",
	rehearsal.TooLarge: "too large to be recorded whole",
	rehearsal.NoStates: "that failed while the worker read the states, as at a limit of a map or over a changed type",
	rehearsal.NoAnswer: "that failed outside of the function",
	rehearsal.OldFails: "that the old version fails now",
	rehearsal.Unread:   "for which the function reads entries of a map that were not recorded",
	rehearsal.Unknown:  "of a newer version of this program",
}

func (r *rehearseResult) print(to io.Writer, f *rehearseFlags) error {
	w := bufio.NewWriter(to)
	fmt.Fprintln(w, r.summary())
	if t := r.table(f.functions != nil && !f.functions.Whole()); len(t.Rows) > 0 {
		fmt.Fprintln(w)
		if err := t.PrintWidth(w, cli.TerminalColumns(to)); err != nil {
			return err
		}
	}
	if notes := r.notes(f.file); len(notes) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(notes, "\n"))
	}
	return w.Flush()
}

func (r *rehearseResult) summary() string {
	line := cli.Count(r.Calls, "call")
	if r.Sample != nil {
		line += fmt.Sprintf(" of %s, chosen from %d", cli.Count(r.Sample.Kinds, "kind"), r.Sample.Read)
	}
	line += fmt.Sprintf(": %d equal, %d different", r.Equal, r.Different)
	if r.FailAsBefore > 0 {
		line += fmt.Sprintf("; %d of the equal ones failed before, and still do", r.FailAsBefore)
	}
	return line
}

func (r *rehearseResult) table(oneFunction bool) *cli.Table {
	t := cli.NewTable("DIFFERENCE", "FUNCTION", "WHERE", "CALLS", "SMALLEST EXAMPLE")
	add := func(what, function, where string, calls int, example string) {
		if oneFunction {
			function = ""
		}
		t.Add(what, cli.QuoteUnprintable(function), cli.QuoteUnprintable(where), strconv.Itoa(calls), example)
	}
	for _, d := range r.Differences {
		add(string(d.Kind), d.Function, d.Where, d.Calls, exampleText(d))
	}
	for _, i := range r.Ignored {
		add("ignored", i.Function, i.Where, i.Calls, rehearsalReasons[i.Reason])
	}
	return t
}

// exampleText names the example call of a difference, and says what differs.
func exampleText(d *rehearsal.Difference) string {
	e := &d.Example
	call := wording.ShellWord(cli.Truncate(e.ID, cli.MaxColumnWidth))
	if e.Line > 0 {
		call += fmt.Sprintf(", line %d", e.Line)
	} else if !e.Time.IsZero() {
		call += ", " + e.Time.Local().Format(time.TimeOnly)
	}
	before, now := cli.QuoteUnprintable(e.Before), cli.QuoteUnprintable(e.Now)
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

// notes returns the lines below the table: which calls were not compared, and whether the file was updated.
func (r *rehearseResult) notes(file string) (notes []string) {
	for reason, calls := range r.NotRehearsed {
		notes = append(notes, fmt.Sprintf("not rehearsed: %s %s", cli.Count(calls, "call"), rehearsalReasons[reason]))
	}
	slices.Sort(notes)
	if s := r.Sample; s != nil && s.Dropped > 0 {
		notes = append(notes, fmt.Sprintf("not rehearsed: %s of further kinds, for which there is no memory: select fewer with --from", cli.Count(s.Dropped, "call")))
	} else if s != nil && s.Reduced {
		notes = append(notes, "the calls are large, so there are fewer of each kind than --per-kind says")
	}
	for i := range r.Gaps {
		when := r.Gaps[i].Sentence(func(t time.Time) string { return t.Local().Format(time.DateTime) })
		notes = append(notes, fmt.Sprintf("gap in %s: %s", cli.Count(len(r.Gaps[i].Partitions), "partition"), cli.Flatten(when)))
	}
	if r.Accepted > 0 {
		notes = append(notes, fmt.Sprintf("%s now has the new answers of %s", cli.QuoteUnprintable(file), cli.Count(r.Accepted, "call")))
	}
	return notes
}
