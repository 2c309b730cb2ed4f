package task

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
)

func TestEachKindOfKeyIsAKindOfRow(t *testing.T) {
	for first := range 256 {
		row := state.Row{Key: []byte{byte(first)}}
		if known := state.CheckVersion(row) == nil; known != (KindOf(row) != "") {
			t.Errorf("keys that begin with %q: known to package state: %v, in RowKinds: %q", byte(first), known, KindOf(row))
		}
	}
}

// A row of a new kind can hide under a key that exists, such as that of a state value. But it needs code that writes it.
func TestEachPlaceThatWritesRowsHasItsKind(t *testing.T) {
	writers := map[string][]RowKind{ // one kind for each place in the file
		"task/states/answer.go":      {RowState},
		"task/states/renamed.go":     {RowBarrier},
		"worker/takeover/tables.go":  {RowBarrier},
		"task/timers/cancel.go":      {RowTimer},
		"task/timers/timers.go":      {RowTimer},
		"task/pending.go":            {RowPending},
		"task/states/map.go":         {RowState, RowEntry, RowMapMark},
		"task/states/states.go":      {RowState, RowState},
		"task/pause.go":              {RowAddressPause, RowFunctionPause},
		"task/schedule.go":           {RowSchedule},
		"task/web/requests.go":       {RowWebOpen},
		"worker/deadletter/treat.go": {RowLetterMark},
		"worker/deaths/record.go":    {RowBarrier},
		"worker/operate/change.go":   {RowState},
		"worker/operate/import.go":   {RowState},
		"worker/outbox/partition.go": {RowOutbox},
	}
	writes := regexp.MustCompile(`state\.Append(Value|Entry|Pending|Timer|Outbox)\(|\.(Set|Import)Value\(`)
	for _, folder := range []string{"../task", "../worker"} {
		err := filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			name := strings.TrimPrefix(filepath.ToSlash(path), "../")
			if n := len(writes.FindAll(text, -1)); n != len(writers[name]) {
				t.Errorf("%s writes rows in %d places, and this test knows of %q: add a new kind of row to RowKinds, and name the kind here", name, n, writers[name])
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// A rescale and a backup make pending rows of the unread messages of the mailbox.
func TestAnAnswerInAPendingRowEndsItsWebRequest(t *testing.T) {
	w := newWeb(t)
	w.begin("r")
	w.commit()
	var rows []state.Row
	for i, answer := range [][2]string{{"r", "first"}, {"r", "second"}, {"expired", "late"}} {
		e := answerTo(answer[0], answer[1])
		rows = append(rows, state.Row{Key: pendingKey(e.Target, uint64(i+1)), Value: pendingRow(e.Target, e.Invocation, nil, w.now.UnixMilli())})
	}
	if err := w.disk.apply(rows); err != nil {
		t.Fatal(err)
	}
	for range 3 { // the first transaction is aborted
		w.restart()
		w.is("r", web.Answered, "first")
		w.is("expired", 0, "")
		w.restart()
		w.commit()
	}
	for _, row := range rows {
		if left, err := w.task.Rows.Store.Get(row.Key); err != nil || left != nil {
			t.Errorf("the row %q is left: %v", row.Key, err)
		}
	}
}
