package workflow

import (
	"slices"
	"testing"
)

func TestAMaskOfTheJournalHidesWhereItsEntriesGo(t *testing.T) {
	t.Parallel()
	for mask, hidden := range map[string][]string{
		"journal":   {"journal", "journal_12", "history", "history_1"},
		"history":   {"history", "history_1"},
		JournalType: {PageType, HistoryType},
		"status":    {"status"},
	} {
		for _, name := range []string{"journal", "journal_12", "journal_name", "history", "history_1", "status", PageType, HistoryType} {
			if got := IsMasked([]string{mask}, name); got != slices.Contains(hidden, name) {
				t.Errorf("with the mask %s, that %s is hidden is %t", mask, name, got)
			}
		}
	}
}
