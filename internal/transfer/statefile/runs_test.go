package statefile

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// journalLines are the head of a journal, and then its pages of 400 KB each.
func journalLines(id string, pages int) (lines []string) {
	lineFor := func(name, typename, value string) string {
		at := protocol.Address{Type: protocol.SplitTypeName("t/f"), ID: id}
		return string(AppendLine(nil, &Value{Address: at, State: name, Value: state.Value{Type: typename, Bytes: []byte(value)}})) + "\n"
	}
	var sizes []string
	for i := range pages {
		page := fmt.Sprintf(`{"n":%d,"name":%q}`+"\n", i, strings.Repeat("x", 400_000))
		sizes, lines = append(sizes, fmt.Sprint(len(page))), append(lines, lineFor(fmt.Sprint("journal_", i+1), workflow.PageType, page))
	}
	return slices.Insert(lines, 0, lineFor("journal", workflow.JournalType, `{"format":2,"run":"r","pages":[`+strings.Join(sizes, ",")+"]}"))
}

func TestAJournalIsImportedWithAllItsPagesOrNotAtAll(t *testing.T) {
	whole := journalLines("pair", 3)
	lines := slices.Concat(whole[2:], journalLines("no-page", 2)[:2], journalLines("no-head", 1)[1:], journalLines("large", 6), whole[:2])
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{"pair": 1}}
	report, err := importThrough(t, w, strings.NewReader(strings.Join(lines, "")))
	if err != nil {
		t.Fatal(err)
	}
	if len(w.has) != 4 || w.largest != 4 || w.halves != 0 || report.Values != 4 || report.Refused != 10 {
		t.Fatalf("the workers got %d states, at most %d at once; the report is %+v", len(w.has), w.largest, report)
	}
	for i, want := range []string{"stop the workers", "journal_2 has 0 bytes", "no state journal in the file"} {
		if !strings.Contains(report.Problems[i], want) {
			t.Errorf("problem %d is %q, want %q", i, report.Problems[i], want)
		}
	}
}
