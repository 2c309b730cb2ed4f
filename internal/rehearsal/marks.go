package rehearsal

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// sdkMarks are the places, as in place.inType, that the Python SDK writes for its own use, and that
// an earlier release did not write. They say nothing of the user's code.
var sdkMarks = []string{
	workflow.JournalType + ".suspends",
	workflow.HistoryType + ".suspends",
	workflow.HistoryType + ".earlier.suspends",
	httprequest.Type + ".json.arguments.@strict",
	httprequest.AnswerType + ":headers.statefun.workflow/refused",
}

// isSDKMark reports whether a place is a mark that only one side has. A mark whose value changes is
// a difference, because that value comes from the user's code.
func isSDKMark(p place, before any, now []any) bool {
	return slices.Contains(sdkMarks, p.inType) && (before == absent{} || now[0] == absent{})
}
