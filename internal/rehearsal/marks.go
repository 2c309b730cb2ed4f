package rehearsal

import (
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// sdkMarks are the places, as in place.inType, that the Python SDK writes for its own use, and that
// the recorded calls of an earlier release lack. They say nothing of the user's code.
var sdkMarks = []string{
	workflow.JournalType + ".suspends",
	workflow.HistoryType + ".suspends",
	workflow.HistoryType + ".earlier.suspends",
	workflow.JournalType + ".steps.values",
	workflow.HistoryType + ".steps.values",
	workflow.HistoryType + ".earlier.steps.values",
	httprequest.Type + ".json.arguments.@strict",
	httprequest.AnswerType + ":headers.statefun.workflow/refused",
	httprequest.AnswerType + ".headers.statefun-run-state",
}

// versionsMark is a checksum of the versions of all workflows of an application. So it also changes in
// the steps of a workflow whose own code is the same.
const versionsMark = httprequest.Type + ".json.versions"

// childVersionMark ends the place of the version in a parent's start of a child, whose type is the
// user's. It too changes although the parent's own code is the same.
const childVersionMark = ":headers." + workflow.VersionHeader

// isSDKMark reports whether a place is a mark that only one side has. A mark whose value changes is
// a difference, because that value comes from the user's code. The exceptions are the versions.
func isSDKMark(p place, before any, now []any) bool {
	if strings.HasSuffix(p.inType, childVersionMark) {
		return true
	}
	if p.inType == versionsMark {
		return strings.Contains(p.where, "/step.") // The body of another request is the user's.
	}
	return slices.Contains(sdkMarks, p.inType) && (before == absent{} || now[0] == absent{})
}
