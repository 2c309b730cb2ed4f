package runs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// A long journal is a head and a log of JSON lines, which is cut into pages. So a call writes only the
// few entries that have changed lately.

// startIndex is the index of the line whose result is the start of the run.
const startIndex = -1

const errDamaged = wire.Misfit("a part of the journal is missing, or is of another time: " +
	"import or revert all states of the address together, or end the run with 'workflows cancel --force'")

// fingerprintDigits is the length of journal.Asked in Go. Python writes two digests there, or none.
const fingerprintDigits = 16

// readHead returns a journal that has only the entries of its head. See complete.
func readHead(head []byte) (*journal, error) {
	j := &journal{}
	err := json.Unmarshal(head, j)
	switch {
	case j.Format > anewFormat:
		return nil, newerRunError(fmt.Sprintf("its journal has the format %d, and this program knows up to %d", j.Format, anewFormat))
	case err != nil:
		return nil, fmt.Errorf("read the journal: %w", err)
	case j.Format < plainFormat || len(j.Asked) != fingerprintDigits || j.Start == nil || slices.Contains(j.Steps, nil):
		return nil, wire.Misfit("no workflow in Go has written this journal: a run has to end in the language in which it began")
	}
	for _, e := range j.Steps {
		j.change(e)
	}
	return j, nil
}

// complete adds the start and the older entries to a head.
func (j *journal) complete(log []byte) error {
	if len(j.Pages) == 0 {
		return nil
	}
	latest := j.entriesAfter(log, 0)
	start := latest[startIndex]
	if start == nil || start.Result == nil {
		return errDamaged
	}
	steps := make([]*entry, len(latest)-1)
	for i := range steps {
		steps[i] = latest[i]
	}
	if slices.Contains(steps, nil) {
		return errDamaged
	}
	j.Start, j.Spent, j.Steps = start.Result, start.Spent, steps
	return nil
}

// entriesAfter returns by their indexes the entries of a head, and those of the end of its log. Sum is the
// checksum of the log before that. A later entry replaces an earlier one. The result is nil if the log is
// not that of the head.
func (j *journal) entriesAfter(log []byte, sum uint32) map[int]*entry {
	if crc32.Update(sum, crc32.IEEETable, log) != j.Sum {
		return nil
	}
	latest := map[int]*entry{}
	for line := range bytes.Lines(log) {
		e := &entry{}
		if json.Unmarshal(line, e) != nil {
			return nil
		}
		latest[e.Index] = e
	}
	for _, e := range j.Steps {
		latest[e.Index] = e
	}
	return latest
}

func (j *journal) logBytes() (sum int) {
	for _, size := range j.Pages {
		sum += size
	}
	return sum
}

// head returns the state that has all but the pages.
func (j *journal) head() []byte {
	if len(j.Pages) == 0 {
		return encode(j)
	}
	head := *j
	head.Start, head.Spent, head.Steps = &packed{Type: j.Start.Type}, nil, j.changedEntries()
	return encode(&head)
}

func (j *journal) changedEntries() (list []*entry) {
	for _, i := range slices.Sorted(maps.Keys(j.changed)) {
		list = append(list, j.Steps[i])
	}
	return list
}

// forgetPages makes the journal one whose entries are all in its head.
func (j *journal) forgetPages() { j.Pages, j.Sum, j.Lines, j.changed = nil, 0, 0, nil }

// moveToPages appends the changed entries to the log. It gets the last pages, and returns what replaces them.
func (j *journal) moveToPages(last [][]byte) [][]byte {
	entries := j.changedEntries()
	if len(j.Pages) == 0 {
		entries = append([]*entry{{Name: "start", Index: startIndex, Result: j.Start, Spent: j.Spent}}, j.Steps...)
	}
	var data []byte
	for _, e := range entries {
		data = append(append(data, encode(e)...), '\n')
	}
	j.Pages, j.changed = j.Pages[:len(j.Pages)-len(last)], nil
	j.Sum, j.Lines = crc32.Update(j.Sum, crc32.IEEETable, data), j.Lines+len(entries)
	// The last page grows to TailBytes before it joins the page before it, so that a large page is seldom written.
	if n := len(last) - 1; n >= 0 && len(last[n]) < wire.TailBytes {
		last, data = last[:n], slices.Concat(last[n], data)
	}
	if n := len(last) - 1; n >= 0 && len(data) >= wire.TailBytes && len(last[n]) < wire.PageBytes {
		last, data = last[:n], slices.Concat(last[n], data)
	}
	last = slices.AppendSeq(slices.Clip(last), slices.Chunk(data, wire.PageBytes))
	for _, page := range last {
		j.Pages = append(j.Pages, len(page))
	}
	return last
}
