package workflow

import (
	"fmt"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pythonSources returns the files of the Python package by their paths. The tests here read them as
// text, so that they need no Python.
func pythonSources(t *testing.T) map[string]string {
	t.Helper()
	folder, sources := os.DirFS("../../../python/src/statefun_kafka"), map[string]string{}
	noError(t, fs.WalkDir(folder, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".py") {
			return err
		}
		text, err := fs.ReadFile(folder, path)
		sources[path] = string(text)
		return err
	}))
	return sources
}

// pythonConstant returns what a line of the form "A, B = 1, 2" gives to a name. Go evaluates the text,
// because texts, numbers and shifts are written alike in both languages.
func pythonConstant(source, name string) string {
	for _, line := range regexp.MustCompile(`(?m)^ *([A-Z_, ]+) = ([^#\n]+)`).FindAllStringSubmatch(source, -1) {
		if i := slices.Index(strings.Split(line[1], ", "), name); i >= 0 {
			value, err := types.Eval(token.NewFileSet(), nil, token.NoPos, strings.Split(line[2], ", ")[i])
			if err != nil {
				return err.Error()
			}
			return strings.Trim(value.Value.ExactString(), `"`)
		}
	}
	return "nothing"
}

func TestPythonHasTheSameNames(t *testing.T) {
	t.Parallel()
	sources := pythonSources(t)
	for file, constants := range map[string]map[string]any{
		"_app/messages.py": {"CALL": CallHeader, "REPLY_TO": ReplyHeader, "WAITING": WaitingHeader, "VERSION": VersionHeader, "FIRED": FiredHeader,
			"UNTAKEN": UntakenHeader},
		"_app/steps.py": {"RUN": RunHeader, "STOP": StopHeader, "LARGEST_RESULT": ResultBytes, "LARGEST_ARGUMENTS": ArgumentsBytes},
		"workflow/_address/replies.py": {
			"PURPOSE": PurposeHeader, "_REFUSED": RefusedHeader, "OUTCOME": OutcomeHeader, "ACCEPTED": OutcomeAccepted, "FAILED": OutcomeFailure,
			"STATE": StateHeader, "START": PurposeStart, "SIGNAL": PurposeSignal, "OTHER": PurposeOther,
		},
		"workflow/_address/retries.py": {"_PREVIEW": Previewer.Type},
		"workflow/_address/routing.py": {"_WAKE": WakeType},
		"workflow/_format/journal.py":  {"CANCEL": CancelType, "FAILURE": FailureType, "RETURNED": ReturnedType, "AGAIN": AgainHeader, "ANEW": AnewHeader},
		"workflow/_format/failures.py": {"_LONGEST_REASON": LongestReason},
		"workflow/_format/paging.py":   {"HEAD_BYTES": HeadBytes, "TAIL_BYTES": TailBytes, "PAGE_BYTES": PageBytes, "START": startIndex},
		"workflow/_format/rules.py":    {"ANEW_FORMAT": format, "ANEW_VERSION": AnewVersion},
		"workflow/_format/limits.py": {
			"STEP_BYTES": StepBytes, "CALLERS": Callers, "CALLERS_BYTES": CallersBytes, "MESSAGE_BYTES": MessageBytes, "INBOX_BYTES": InboxBytes,
			"OVERFLOW_BYTES": OverflowBytes,
		},
	} {
		for name, want := range constants {
			if got := pythonConstant(sources[file], name); got != fmt.Sprint(want) {
				t.Errorf("%s of %s is %s, and Go has %v", name, file, got, want)
			}
		}
	}
	room := fmt.Sprintf("Room(%d << 20, %d << 20, %d << 20)", JournalBytes>>20, AllResultsBytes>>20, CompensationBytes>>20)
	if !strings.Contains(sources["workflow/_format/rules.py"], room) {
		t.Errorf("no rules of Python have %s", room)
	}
}

func TestPythonHasNoFurtherTypeOrHeader(t *testing.T) {
	t.Parallel()
	known := []string{
		StatusType, JournalType, InboxType, EndedType, HistoryType, PageType, RetryType, CancelType, ResultType, WakeType, FailureType, DoneType,
		ReturnedType, PreviewType, Previewer.Type.String(), CallHeader, ReplyHeader, WaitingHeader, VersionHeader, AgainHeader, FiredHeader,
		PurposeHeader, RefusedHeader, OverlapHeader, RunHeader, StopHeader, RestartType, AnewHeader, UntakenHeader,
	}
	name := regexp.MustCompile(`"(statefun\.workflow/[\w-]+|statefun\.http/[a-z]+)"`)
	for file, source := range pythonSources(t) {
		for _, found := range name.FindAllStringSubmatch(source, -1) {
			if !slices.Contains(known, found[1]) {
				t.Errorf("%s has %s: add it to names.go and to this test", file, found[1])
			}
		}
	}
}

func TestPythonBeginsItsReasonsWithTheSameWords(t *testing.T) {
	t.Parallel()
	var python strings.Builder
	for _, source := range pythonSources(t) {
		python.WriteString(source)
	}
	fields := strings.NewReplacer("%s", `\{.+\}`, "%d", `\{.+\}`)
	for _, format := range engineReasons {
		if format == ReasonNotProcessed { // Only the worker gives it.
			continue
		}
		if !regexp.MustCompile(`["']` + fields.Replace(regexp.QuoteMeta(format))).MatchString(python.String()) {
			t.Errorf("no text of Python begins with %q", format)
		}
	}
	if !strings.Contains(python.String(), WaitsForNewer) {
		t.Errorf("no text of Python has %q", WaitsForNewer)
	}
}
