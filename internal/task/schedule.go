package task

import (
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// The position of a schedule is a state value under the schedule's id, of a function that no module can have. So a rescale moves the row to
// the partition that the id decides, and versions that know no schedules keep it.
var schedules = protocol.TypeName{Namespace: operatorNamespace, Name: "schedules"}

const (
	scheduleState = "position"
	scheduleType  = "statefun-kafka.v1/schedule-position"
)

// SchedulePosition says how far a schedule has come. It is stored as JSON.
type SchedulePosition struct {
	// Rule is the expression and the zone from which Next was computed.
	Rule string `json:"rule"`
	// Next is the first planned time that is neither sent nor left out.
	Next time.Time `json:"next"`
	// Last is the planned time of the last tick that was sent. It is zero before the first tick, and never moves back.
	Last time.Time `json:"last,omitzero"`
	// Missed counts the times that were left out since Last.
	Missed int64 `json:"missed,omitempty"`
}

// Schedules has the positions of the schedules in one partition.
type Schedules struct {
	rows *rows.Overlay
	byID map[string]SchedulePosition // equals the rows, with those that are not committed
}

func scheduleKey(id string) []byte {
	return rows.ValueKey(protocol.Address{Type: schedules, ID: id}, scheduleState)
}

// Position returns the position of a schedule, with what is not committed yet. It is zero if the schedule has not begun.
func (s *Schedules) Position(id string) SchedulePosition { return s.byID[id] }

// All yields the id and the position of each schedule that has begun in this partition.
func (s *Schedules) All() iter.Seq2[string, SchedulePosition] { return maps.All(s.byID) }

// Set writes the position of a schedule. The caller must send the ticks that the position has passed before the next cut, so that
// both are in one transaction.
func (s *Schedules) Set(id string, at SchedulePosition) error {
	text, err := json.Marshal(at)
	if err != nil {
		return fmt.Errorf("write the position of schedule %s: %w", id, err)
	}
	s.byID[id] = at
	s.rows.Put(scheduleKey(id), state.AppendValue(nil, state.Value{Type: scheduleType, Bytes: text}))
	return nil
}

// Delete deletes the position of a schedule.
func (s *Schedules) Delete(id string) {
	delete(s.byID, id)
	s.rows.Put(scheduleKey(id), nil)
}

func (s *Schedules) restore() (err error) {
	s.byID, err = s.Committed()
	return err
}

// Committed reads the positions that the store has, by the ids of their schedules.
func (s *Schedules) Committed() (map[string]SchedulePosition, error) {
	all := map[string]SchedulePosition{}
	from, to := state.PrefixRange(state.FunctionPrefix(state.KindValue, schedules))
	err := s.rows.Store.Scan(from, to, 0, func(key, row []byte) error {
		a, name, err := state.ParseValueKey(key)
		if err != nil || name != scheduleState {
			return err
		}
		value, err := state.ParseValue(row)
		if err != nil {
			return err
		}
		var at SchedulePosition
		if err := json.Unmarshal(value.Bytes, &at); err != nil {
			return fmt.Errorf("schedule %s: %w", a.ID, err)
		}
		all[a.ID] = at
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("partition %d: read the positions of schedules: %w", s.rows.Partition, err)
	}
	return all, nil
}
