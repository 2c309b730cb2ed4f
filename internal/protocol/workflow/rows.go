package workflow

import (
	"bytes"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Row is one run in a list. Its JSON is also a stored format: that of the records in the topic of runs.
type Row struct {
	Function string    `json:"function"`
	ID       string    `json:"id"`
	State    string    `json:"state" doc:"running, done, failed or cancelled; not-started if signals wait for a start; unreadable"`
	Time     time.Time `json:"time,omitzero" required:"false" doc:"When the run ended, or since when it waits. In the history, the worker's clock gives it"`
	Run      string    `json:"run,omitempty" doc:"Names a run that has ended or was retried, unless its stored end has no name"`
	First    string    `json:"first,omitempty" doc:"After a restart, the name that the run had at its start"`
	Epoch    int       `json:"epoch,omitempty" doc:"How often the run was retried"`
	Now      string    `json:"now,omitempty" doc:"The state of a run that was retried after this end. Only the command workflows list sets it"`
	Version  string    `json:"version,omitempty" doc:"Version of the workflow's code"`
	Reason   string    `json:"reason,omitempty" doc:"Why the run has failed, was cancelled, or cannot be read"`
	Step     string    `json:"step,omitempty" doc:"The step that failed, or else the last one"`
	Steps    int       `json:"steps,omitempty"`
	Waits    []string  `json:"waits,omitempty" doc:"The steps that the run waits for"`
	Began    time.Time `json:"began,omitzero" required:"false" doc:"By the run's own time, which is that of its messages"`
	Ended    time.Time `json:"ended,omitzero" required:"false" doc:"By the run's own time"`
	Past     bool      `json:"past,omitempty" doc:"The address still knows of the run, but no longer has its result"`
	Hidden   bool      `json:"hidden,omitempty" doc:"Reason, step, waits and last error are left out, because the caller may not read payloads"`

	Unexpected bool `json:"unexpected,omitempty" doc:"The run has failed, and not because the application has raised its own Failed"`

	Retrying  bool   `json:"retrying,omitempty" doc:"The run is under way, and repeats a step whose last attempt has failed"`
	LastError string `json:"lastError,omitempty" doc:"The error of that attempt, or else of the run's last call, if that has failed"`
}

// Address returns the address of the run.
func (r *Row) Address() protocol.Address {
	return protocol.Address{Type: protocol.SplitTypeName(r.Function), ID: r.ID}
}

// An EndKey is equal for two rows of one end, although the states of an address may say less about the end than its record does.
type EndKey struct {
	function, id, state string
	at                  int64
}

// Key returns the key of a run that has ended.
func (r *Row) Key() EndKey { return EndKey{r.Function, r.ID, r.State, r.Ended.UnixMilli()} }

const (
	// longestListedReason keeps records, log lines and pages small.
	longestListedReason = 1000
	// lastMilli is the end of the year 9999. A producer may give a record a later time, which JSON cannot have.
	lastMilli = 253402300799999
)

// Row returns the row of a run that has ended.
func (e *End) Row(at protocol.Address) Row {
	began, ended := Time(min(max(e.Began, 0), lastMilli)), Time(min(max(e.At, 0), lastMilli))
	row := Row{
		Function: at.Type.String(), ID: at.ID, State: cut(e.State), Time: ended, Run: cut(e.Run), Epoch: e.Epoch, Version: cut(e.Version),
		Reason: wording.Cut(e.Reason, longestListedReason), Step: cut(e.Step), Steps: e.Steps, Began: began, Ended: ended, First: cut(e.First),
	}
	row.Unexpected = row.FailedUnexpectedly()
	return row
}

// ListedStates returns the names of the states that RowsOf needs to find the runs in one state, or in all states if that is empty.
func ListedStates(state string) []string {
	switch {
	case HasEnded(state):
		return []string{"ended", "history"}
	case state == Running:
		return []string{"status", "journal"}
	}
	return []string{StatusState, JournalState, EarlyState, EndedState, HistoryState}
}

// RowsOf returns the runs that an address knows of. The values must be in the order of ListedStates. Those of plain functions are ignored.
func RowsOf(at protocol.Address, values []protocol.StateValue) (rows []Row) {
	for _, v := range values {
		var run Run
		var err error
		switch v.Type {
		case JournalType:
			err = nameRetry(rows, v.Value)
		case HistoryType:
			rows, err = withHistory(rows, at, v.Value)
		default:
			err = run.Add(v.Type, v.Value)
		}
		switch s := run.Status; {
		case err != nil:
			rows = append(rows, Row{Function: at.Type.String(), ID: at.ID, State: Unreadable, Reason: err.Error()})
		case s != nil:
			rows = append(rows, Row{Function: at.Type.String(), ID: at.ID, State: Running, Time: s.Since, Version: cut(s.Version), Waits: s.Waits})
		case run.Inbox != nil:
			rows = append(rows, Row{Function: at.Type.String(), ID: at.ID, State: NotStarted})
		case run.Ended != nil:
			rows = append(rows, run.Ended.rows(at)...)
		}
	}
	return rows
}

// nameRetry checks the format of a journal, and names a retried run in the row of its status. Other journals are not decoded, which would be slow.
func nameRetry(rows []Row, journal []byte) error {
	if err := checkFormat(journal); err != nil || len(rows) == 0 || !bytes.Contains(journal, []byte(`"epoch"`)) {
		return err
	}
	head, err := read[struct {
		Run, First string
		Epoch      int
	}]("journal", journal)
	if err == nil && head.Epoch > 0 {
		rows[0].Run, rows[0].First, rows[0].Epoch = cut(head.Run), cut(head.First), head.Epoch
	}
	return err
}

func (e *Ended) rows(at protocol.Address) (rows []Row) {
	ends := e.Ends
	if len(ends) == 0 {
		ends = []End{e.asEnd()}
	}
	for i := range ends {
		rows = append(rows, ends[i].Row(at))
		rows[i].Past = i < len(ends)-1
	}
	return rows
}

// withHistory adds the runs of a history. If rows have such a run already, its row is replaced, because the history may say more.
func withHistory(rows []Row, at protocol.Address, history []byte) ([]Row, error) {
	if err := checkFormat(history); err != nil {
		return rows, err
	}
	type ends struct {
		End     End
		Earlier []ends
	}
	head, err := read[ends]("history", history)
	if err != nil {
		return rows, err
	}
	all := slices.Concat(head.Earlier, []ends{*head})
	for n := range all {
		row := all[n].End.Row(at)
		row.Past = true
		if i := slices.IndexFunc(rows, func(r Row) bool { return r.Key() == row.Key() && (r.Run == "" || r.Run == row.Run) }); i >= 0 {
			row.Past = rows[i].Past
			rows[i] = row
		} else {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// AddRow counts a row of RowsOf as Add counts its state.
func (c *Census) AddRow(r *Row) {
	g := Group{State: r.State, Oldest: r.Time}
	switch {
	case r.Past:
		return
	case r.State == Unreadable:
		c.Unreadable++
		g.Error = r.Reason
	case r.State == Running:
		g.Version, g.Waits = r.Version, kindsOf(r.Waits)
	}
	c.count(r.Address(), g)
}
