// Package recorder collects the calls that a worker records, for the transaction that has their effects.
//
// Only the worker's loop touches a Recorder, and the package does no I/O. The loop adds a call in the step in which it applies it, so a
// committed call has one entry and an aborted one has none. Package recording has the stored form, and says how runs show gaps.
//
// Recording gives way to the application: a call that is too large loses its values, above the rate fewer ids are recorded, and a topic
// that refuses a page is left alone for a while.
//
//	recorder.go  runs, and what is collected
//	entry.go     a call becomes an entry that fits the topic
//	change.go    an operator's change becomes such an entry
//	masks.go     values are hidden, and masks are reported that hide none
//	pages.go     what a transaction takes along
//	rate.go      how much of the share the rate allows
//	pause.go     whether the topic takes pages
package recorder

import (
	"log/slog"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Config is what a Recorder needs of the worker.
type Config struct {
	Topic string
	// Process is a word that no other process of the application has had: the names of runs begin with it.
	Process string
	// FirstPause is how long a topic is left alone that has refused a page.
	FirstPause time.Duration
	Log        *slog.Logger
	Metrics    *Metrics
}

// Metrics are the instruments of recording.
type Metrics struct {
	Calls, Bytes, Omitted prometheus.Counter
	Share, Paused         prometheus.Gauge
}

// A Recorder decides which calls are recorded, and holds them until the next cut.
type Recorder struct {
	Config
	setting *module.Recording // of the module; nil: none
	topic   topic
	rate    rate
	idle    idleMasks

	run  run
	runs int

	collected map[int32][]*[]byte // by partition, the entries of one page each
	calls     int
	bytes     int
	last      map[int32]recording.Stamp // of the transaction that has changed a partition last

	scratch struct {
		request, entry []byte
		origins        []recording.Origin
	}
}

// run is what is recorded now. Its zero value records nothing.
type run struct {
	name      string
	selection recording.Selection
	setting   *module.Recording // has the masks: see Set
	most      int               // bytes of the entries of a page
}

// New returns a Recorder that records nothing yet.
func New(c Config) *Recorder {
	return &Recorder{Config: c, collected: map[int32][]*[]byte{}, last: map[int32]recording.Stamp{}}
}

// Set gives the module's setting, nil for none. New masks hold at once, the rest with the next Settle: until then the functions
// are recorded that the old masks were written for.
func (r *Recorder) Set(setting *module.Recording) {
	if setting != nil && r.run.name != "" {
		both := *setting
		both.Mask = slices.Concat(r.run.setting.Mask, setting.Mask)
		r.run.setting = &both
	}
	if setting == nil {
		r.topic, r.rate = topic{}, rate{}
	}
	r.idle.watch(masksOf(r.setting), masksOf(setting))
	r.setting = setting
}

// Settle begins another run if something else is to be recorded than so far. The loop calls it only while no effect is collected: all calls
// of a transaction belong to one run, or its name beside the offsets would promise calls that are missing.
func (r *Recorder) Settle(now time.Time) {
	if r.setting == nil && r.run.name == "" {
		r.Metrics.Paused.Set(0)
		return
	}
	if r.setting == nil || r.topic.batchBytes == 0 {
		r.begin(run{})
		return
	}
	r.keepRate(now)
	selection := recording.Selection{
		Functions: r.setting.Functions, FailedOnly: r.setting.Calls == module.RecordFailed,
		Share: module.Share(math.Ldexp(float64(r.setting.Share), -r.rate.halvings)),
	}
	was := &r.run.selection
	if r.run.name != "" && was.Share == selection.Share && was.FailedOnly == selection.FailedOnly && slices.Equal(was.Functions, selection.Functions) {
		r.run.setting = r.setting
		return
	}
	r.runs++
	r.begin(run{name: r.Process + "." + strconv.Itoa(r.runs), selection: selection, setting: r.setting, most: room(r.topic.batchBytes, r.setting)})
}

func (r *Recorder) begin(next run) {
	r.run = next
	r.Metrics.Share.Set(float64(next.selection.Share / module.AllIDs))
	paused := 0.0
	if r.setting != nil && next.name == "" {
		paused = 1
	}
	r.Metrics.Paused.Set(paused)
}

// Wants reports whether a call or a change with this outcome is to be recorded.
func (r *Recorder) Wants(a protocol.Address, outcome recording.Outcome) bool {
	s := &r.run.selection
	return r.run.name != "" && (!s.FailedOnly || outcome == recording.Failed || outcome == recording.GivenUp) && s.Has(a)
}

// Bytes is the size of what is collected.
func (r *Recorder) Bytes() int { return r.bytes }

// TakenOver says which transaction had changed a partition last when this worker took it over.
func (r *Recorder) TakenOver(partition int32, last recording.Stamp) { r.last[partition] = last }

// Reach lets the next transaction change the partitions that have no page of the run yet. Without one, an idle partition would look
// as if nothing were recorded there. The loop calls it while no transaction is on its way.
func (r *Recorder) Reach(tasks []*task.Task) {
	if r.run.name == "" {
		return
	}
	for _, t := range tasks {
		if !t.Rows.Touched() && r.last[t.Partition].Run != r.run.name {
			t.Rows.Touch()
		}
	}
}

// Drop forgets what is collected, as the loop forgets all other effects.
func (r *Recorder) Drop() {
	clear(r.collected)
	r.calls, r.bytes = 0, 0
}
