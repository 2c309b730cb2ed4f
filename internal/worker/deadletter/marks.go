package deadletter

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// What has become of a letter is a state value of control.LetterAddress, named by the letter's offset: so it lies in one partition,
// also after a rescale, and versions that know nothing of it keep it.
const markType = "statefun-kafka.v1/treated"

func markName(offset int64) string { return strconv.FormatInt(offset, 10) }

// mark is what the state value has. Offsets begin again with another dead-letter topic: when the module names another one, when the
// application is restored on another cluster, or when the topic is created again. So a mark says which topic its letter is in. The first
// versions read the outermost mark, and write it without a topic.
type mark struct {
	control.Treated
	Topic string `json:"topic,omitempty"` // its id; empty: not known
	// Earlier are marks of letters at the same offset of other topics, which the module may name again.
	Earlier []mark `json:"earlier,omitempty"`
}

// clocksDiffer is how much older than its letter a mark may seem, since workers on two machines may have written them.
const clocksDiffer = 100 * time.Millisecond

// isOf reports whether the mark is of a letter that was written at that time to that topic. Without an id on both sides the time decides:
// nothing becomes of a letter before it is there.
func (m *mark) isOf(topic string, written time.Time) bool {
	if m.Topic != "" && topic != "" {
		return m.Topic == topic
	}
	return !m.Time.Add(clocksDiffer).Before(written)
}

// treatedOf is what has become of a letter; nil: nothing.
func (m *mark) treatedOf(topic string, written time.Time) *control.Treated {
	if m == nil {
		return nil
	}
	if m.isOf(topic, written) {
		return &m.Treated
	}
	for i := range m.Earlier {
		if m.Earlier[i].isOf(topic, written) {
			return &m.Earlier[i].Treated
		}
	}
	return nil
}

// before returns the marks to keep beside a new one, nil: none.
func (m *mark) before() []mark {
	if m == nil {
		return nil
	}
	last := *m
	last.Earlier = nil
	return append([]mark{last}, m.Earlier...)
}

func (m *mark) value() (state.Value, error) {
	text, err := json.Marshal(m)
	return state.Value{Type: markType, Bytes: text}, err
}

func parseMark(v state.Value) (*mark, error) {
	m := &mark{}
	if err := json.Unmarshal(v.Bytes, m); err != nil {
		return nil, fmt.Errorf("read what has become of a dead letter: %w", err)
	}
	return m, nil
}

// committedMark reads the mark at a place as far as it is committed; nil: there is none.
func (l *Letters) committedMark(at control.LetterPosition) (*mark, error) {
	row, err := l.Store.Get(l.home(at.Partition), state.ValueKey(control.LetterAddress(at.Partition), markName(at.Offset)))
	if err != nil || row == nil {
		return nil, err
	}
	v, err := state.ParseValue(row)
	if err != nil {
		return nil, err
	}
	return parseMark(v)
}

// topicName is the id of a topic as marks have it.
func topicName(id [16]byte) string {
	if !state.HasTopicID(id) {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// forgottenAtOnce bounds the marks of one partition that ForgetDeleted removes. The loop waits for that.
const forgottenAtOnce = 1000

// ForgetDeleted removes marks of letters that retention has deleted, the oldest first. They are gone with the next transaction.
func (l *Letters) ForgetDeleted(ctx context.Context) error {
	if err := l.look(ctx); err != nil {
		return err
	}
	owned, err := l.owned(ctx)
	if err != nil {
		return err
	}
	for partition := range owned {
		if err := l.forgetDeleted(ctx, partition); err != nil {
			return err
		}
	}
	return nil
}

func (l *Letters) forgetDeleted(ctx context.Context, partition int32) error {
	marks, err := l.marks(partition)
	if err != nil || len(marks) == 0 {
		return err
	}
	first, err := l.Cluster.Start(ctx, l.Topic, partition)
	if err != nil || marks[0] >= first {
		return err
	}
	return l.Loop.Ask(ctx, func() {
		home := l.home(partition)
		if _, err := l.Loop.Owned(home); err != nil {
			return // its next owner does it
		}
		for _, offset := range marks {
			if offset < first {
				l.Loop.Task(home).States.DeleteValue(control.LetterAddress(partition), markName(offset))
			}
		}
	})
}

// marks are the offsets of the first letters of a partition that have one.
func (l *Letters) marks(partition int32) (offsets []int64, err error) {
	from, to := state.PrefixRange(state.ValuePrefix(control.LetterAddress(partition))) // in the order of the offsets: shorter names come first
	err = l.Store.Scan(l.home(partition), from, to, forgottenAtOnce, func(key, _ []byte) error {
		_, name, err := state.ParseValueKey(key)
		if err != nil {
			return err
		}
		if offset, err := strconv.ParseInt(name, 10, 64); err == nil {
			offsets = append(offsets, offset)
		}
		return nil
	})
	return offsets, err
}
