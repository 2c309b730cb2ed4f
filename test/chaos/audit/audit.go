// Package audit holds what a stopped application left behind — changelog, stores, offsets, transactions — against what
// its functions said last.
//
// Package history tells whether what the functions saw was right. Audit tells whether what will be restored is the same:
// a row too many or too few shows in no output until the next take-over.
package audit

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
)

// Rule names what a violation breaks.
type Rule string

// The rules of an audit.
const (
	RuleState       Rule = "state"       // the changelog's state of an address is not what its function said last
	RulePlace       Rule = "place"       // a row lies in a partition that does not own its address
	RuleStore       Rule = "store"       // a worker's disk is not the changelog up to the disk's position
	RuleRestore     Rule = "restore"     // a restore on an empty disk does not give what the folders have
	RuleLeftover    Rule = "leftover"    // a pending, delayed or other row is left where all is done
	RuleProgress    Rule = "progress"    // a source is not done to its end, or its progress row cannot be read
	RuleOffsets     Rule = "offsets"     // the group's offset is not that of the progress row
	RuleTransaction Rule = "transaction" // a transaction is open, or there are too many transactional ids
	RuleDeadLetter  Rule = "dead-letter" // an input was given up that nobody has skipped, or is not there once
	RuleMemo        Rule = "memo"        // a state is not what an operator was told
	RuleOvertaken   Rule = "overtaken"   // a timer has overtaken a record that Kafka had before the timer was due
)

// Memo is the name of the state that operators write.
const Memo = "memo"

// Violation is one broken rule.
type Violation struct {
	Rule Rule
	Text string
}

// Row is a committed record of the changelog; without a value it deletes its key.
type Row struct {
	Partition  int32
	Offset     int64
	Key, Value []byte
}

// Store is one partition on one worker's disk: its rows as of a changelog position.
type Store struct {
	Worker    string
	Partition int32
	Position  int64
	Rows      map[string][]byte
}

// Source is one partition of an ingress topic or of the mailbox.
type Source struct {
	Topic     string
	Partition int32
	// Records are the offsets of its committed records that are not deleted.
	Records []int64
	// Committed is the group's offset, -1 when there is none.
	Committed int64
}

// Evidence is what a stopped application left behind.
type Evidence struct {
	// Partitions is the application's number of partitions; Owner says which of them owns an id.
	Partitions int32
	Owner      func(id string) int32
	// Last is what the function of each address, "type/id", said last of its states.
	Last map[string]load.Memory
	// Changelog has every committed record of the changelog, those of a partition in their order.
	Changelog []Row
	Stores    []Store
	Sources   []Source
	// Transactions are the states of the application's transactional ids, as the broker names them.
	Transactions map[string]string
	// MostTransactions is how many transactional ids there may be.
	MostTransactions int
	// Open are the partitions with records of a transaction that has no end, by any name.
	Open []string
	// DeadLetters are the ids of the commands in the dead-letter topic; what is no command is there as it is.
	DeadLetters []string
	// Skipped are the ids of commands that an operator has skipped: each has to be there once.
	Skipped []string
	// Memos are the values that the state Memo of an address may have, for the addresses where an operator writes it; empty: none.
	Memos map[string][]string
}

// Report is what Check found.
type Report struct {
	Violations []Violation
	// Rows, States, Stores and StoredRows count what was compared: changelog records, addresses, partitions on a disk,
	// rows on disks. Level counts the partitions of which some disk is level with the changelog's end.
	Rows, States, Stores, StoredRows, Level int
	// Pages counts the changelog records that write a page of a journal.
	Pages int
	// OfTrips are the states of trips and flights by address and name, which CheckTrips judges.
	OfTrips map[string]map[string][]byte
	// OfMaps are the heads, entries and marks of maps by their keys, which package mapops judges.
	OfMaps map[string][]byte
}

func (r *Report) violate(rule Rule, format string, args ...any) {
	r.Violations = append(r.Violations, Violation{Rule: rule, Text: fmt.Sprintf(format, args...)})
}

// rows are the rows of one partition by key.
type rows map[string][]byte

func (r rows) apply(row Row) {
	if row.Value == nil {
		delete(r, string(row.Key))
		return
	}
	r[string(row.Key)] = row.Value
}

// Check audits the evidence.
func Check(e Evidence) Report {
	r := Report{Rows: len(e.Changelog), OfTrips: map[string]map[string][]byte{}, OfMaps: map[string][]byte{}}
	logs := map[int32][]Row{}
	for _, row := range e.Changelog {
		logs[row.Partition] = append(logs[row.Partition], row)
		if row.isPage() {
			r.Pages++
		}
	}
	truth := map[int32]rows{}
	for p, log := range logs {
		truth[p] = rows{}
		for _, row := range log {
			truth[p].apply(row)
		}
	}
	r.checkStates(&e, truth)
	r.checkRows(&e, truth)
	r.checkStores(&e, logs)
	r.checkTransactions(&e)
	r.checkDeadLetters(&e)
	return r
}

func (r *Report) checkDeadLetters(e *Evidence) {
	count := map[string]int{}
	for _, id := range e.DeadLetters {
		count[id]++
	}
	for _, id := range e.Skipped {
		if count[id] != 1 {
			r.violate(RuleDeadLetter, "an operator has skipped %s, which is in the dead-letter topic %d times", id, count[id])
		}
		delete(count, id)
	}
	for id, n := range count {
		r.violate(RuleDeadLetter, "%.200q is in the dead-letter topic, %d times, and nobody has skipped it", id, n)
	}
}

// checkStates holds the value rows against what the functions said.
func (r *Report) checkStates(e *Evidence, truth map[int32]rows) {
	found := map[string]map[string][]byte{}
	for p, partition := range truth {
		for key, value := range partition {
			if key[0] == state.KindValue {
				r.collect(e, found, p, key, value)
			}
		}
	}
	r.States = len(found)
	for address, want := range e.Last {
		got, err := load.ReadMemory(found[address])
		if err != nil {
			r.violate(RuleState, "%s: %v", address, err)
		} else if got != want {
			r.violate(RuleState, "%s: the changelog has %+v, the function said %+v", address, got, want)
		}
	}
	for address, may := range e.Memos {
		if memo := string(found[address][Memo]); !slices.Contains(may, memo) {
			r.violate(RuleMemo, "%s: the changelog has %q, the operator was told that it is one of %q", address, memo, may)
		}
	}
	for address, states := range found {
		if _, known := e.Last[address]; !known && (len(states) > 1 || e.Memos[address] == nil) {
			r.violate(RuleState, "%s has a state and never said anything", address)
		}
	}
}

func (r *Report) collect(e *Evidence, found map[string]map[string][]byte, p int32, key string, row []byte) {
	a, name, err := state.ParseValueKey([]byte(key))
	if err != nil {
		r.violate(RuleState, "partition %d: %v", p, err)
		return
	}
	web, ofMap := web.IsRequest(&a), mapops.Owns([]byte(key))
	if task.IsReserved(a.Type) && !web && !ofMap {
		if a.Type != control.LetterAddress(0).Type { // which tells what has become of dead letters
			r.violate(RuleLeftover, "%s is paused: %s", a, name)
		}
		return
	}
	value, err := state.ParseValue(row)
	if err != nil {
		r.violate(RuleState, "state %s of %s: %v", name, a, err)
		return
	}
	if owner := e.Owner(a.ID); owner != p {
		r.violate(RulePlace, "state %s of %s lies in partition %d, its owner is %d", name, a, p, owner)
	}
	if ofMap {
		r.OfMaps[key] = row
		return
	}
	if web { // its client may ask for the answer again
		return
	}
	if a.Type.Name == TripFunction || a.Type.Name == FlightFunction {
		found = r.OfTrips
	}
	at := addressName(a)
	if found[at] == nil {
		found[at] = map[string][]byte{}
	}
	found[at][name] = value.Bytes
}

func addressName(a protocol.Address) string { return a.Type.Name + "/" + a.ID }

// checkRows looks for rows that must be gone, and holds the progress rows against topics and group.
func (r *Report) checkRows(e *Evidence, truth map[int32]rows) {
	for p, partition := range truth {
		for key, value := range partition {
			if isOfResult(key) {
				continue
			}
			switch kind := key[0]; kind {
			case state.KindPending, state.KindTimer, state.KindToken, state.KindExpiry, state.KindOutbox:
				r.violate(RuleLeftover, "partition %d: a row of kind %q is left: %q = %.80q", p, kind, key, value)
			}
		}
	}
	for _, s := range e.Sources {
		r.checkSource(s, truth[s.Partition%e.Partitions])
	}
}

// isOfResult reports whether a row says until when the answer to a web client is kept, or the result or the history of a trip.
func isOfResult(key string) bool {
	if key[0] != state.KindExpiry {
		return false
	}
	a, name, err := state.ParseExpiryKey([]byte(key))
	return err == nil && (web.IsRequest(&a) || a.Type.Name == TripFunction && (name == "ended" || name == "history"))
}

func (r *Report) checkSource(s Source, partition rows) {
	row, is := partition[string(state.ProgressKey(s.Topic, s.Partition))]
	if !is {
		r.violate(RuleProgress, "%s/%d has no progress row", s.Topic, s.Partition)
		return
	}
	progress, err := state.ParseProgress(row)
	if err != nil {
		r.violate(RuleProgress, "%s/%d: %v", s.Topic, s.Partition, err)
		return
	}
	var unread []int64
	for _, offset := range s.Records {
		if offset >= progress.Position && !finished(progress, offset) {
			unread = append(unread, offset)
		}
	}
	if len(unread) > 0 {
		r.violate(RuleProgress, "%s/%d: %d records are not done, first at %d; the position is %d", s.Topic, s.Partition,
			len(unread), unread[0], progress.Position)
	}
	if s.Committed != progress.Position {
		r.violate(RuleOffsets, "%s/%d: the group's offset is %d, the position %d", s.Topic, s.Partition, s.Committed, progress.Position)
	}
}

func finished(p state.Progress, offset int64) bool {
	return slices.ContainsFunc(p.Finished, func(run state.Run) bool { return run.From <= offset && offset <= run.To })
}

// checkStores holds each disk against the changelog up to the disk's own position: a disk may be behind, never wrong.
func (r *Report) checkStores(e *Evidence, logs map[int32][]Row) {
	level := map[int32]bool{}
	for _, s := range e.Stores {
		want, last := rows{}, int64(-1)
		for _, row := range logs[s.Partition] {
			last = row.Offset
			if row.Offset < s.Position {
				want.apply(row)
			}
		}
		r.Stores, r.StoredRows = r.Stores+1, r.StoredRows+len(s.Rows)
		level[s.Partition] = level[s.Partition] || s.Position > last
		r.compare(RuleStore, s, want, "the changelog")
	}
	r.Level = 0
	for _, is := range level {
		if is {
			r.Level++
		}
	}
}

func (r *Report) compare(rule Rule, s Store, want rows, source string) {
	name := fmt.Sprintf("%s partition %d at position %d", s.Worker, s.Partition, s.Position)
	for key, value := range s.Rows {
		if truth, is := want[key]; !is {
			r.violate(rule, "%s: the disk has %q = %.60q, %s has not", name, key, value, source)
		} else if !bytes.Equal(truth, value) {
			r.violate(rule, "%s: the disk has %q = %.60q, %s %.60q", name, key, value, source, truth)
		}
	}
	for key, value := range want {
		if _, is := s.Rows[key]; !is {
			r.violate(rule, "%s: the disk lacks %q = %.60q", name, key, value)
		}
	}
}

// ended are the states of a transactional id without an open transaction.
var ended = []string{"Empty", "CompleteCommit", "CompleteAbort", "Dead"}

func (r *Report) checkTransactions(e *Evidence) {
	for id, is := range e.Transactions {
		if !slices.Contains(ended, is) {
			r.violate(RuleTransaction, "the transaction of %s is in state %s", id, is)
		}
	}
	if len(e.Open) > 0 {
		r.violate(RuleTransaction, "transactions are open on %s", strings.Join(e.Open, ", "))
	}
	if len(e.Transactions) > e.MostTransactions {
		r.violate(RuleTransaction, "there are %d transactional ids, %d would do: %v", len(e.Transactions), e.MostTransactions, slices.Sorted(maps.Keys(e.Transactions)))
	}
}
