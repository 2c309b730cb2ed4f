package rescale

import (
	"context"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/backup"
)

// write writes the copy to a file.
func (s *snapshot) write(ctx context.Context, to io.Writer) error {
	about, err := s.Adm.BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("ask for the id of the cluster: %w", err)
	}
	w, err := backup.NewWriter(to, backup.Header{
		Application: s.ApplicationID, Time: s.at, Cluster: about.Cluster, Partitions: s.from.partitions, Changelog: s.from.changelog, Mailbox: s.from.mailbox,
	})
	if err != nil {
		return err
	}
	s.Meter.Phase("write the backup", 0)
	defer s.Meter.Say()
	t := newTally(s.from.partitions, 0)
	for p := range s.from.partitions {
		if err := s.writePartition(ctx, w, p, t); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	s.report.source(t)
	for i := range s.report.Kinds {
		k := &s.report.Kinds[i]
		k.WrittenRows, k.Checksum = k.Rows, "" // the file has checksums of its own
	}
	return w.End()
}

// writePartition leaves out what says how far the mailbox was read, and messages that are done.
func (s *snapshot) writePartition(ctx context.Context, w *backup.Writer, p int32, t *tally) error {
	done, begun, err := s.mailboxProgress(s.store, s.from, p)
	if err != nil {
		return err
	}
	if begun && done.Position < s.deleted[p] {
		return refuseDeleted(s.from.mailbox, p, s.deleted[p], done.Position)
	}
	isDone := func(offset int64) bool { return offset < done.Position || state.InRuns(done.Finished, offset) }
	err = s.store.Scan(p, nil, nil, 0, func(key, value []byte) error {
		if s.Meter.Add(1); s.Meter.Now.Done%1024 == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		switch key[0] {
		case state.KindBarrier:
			return nil
		case state.KindProgress:
			if topic, _, err := state.ParseProgressKey(key); err != nil || topic == s.from.mailbox {
				return err
			}
		}
		offset, unread, err := unreadOffset(key)
		if err != nil || unread && isDone(offset) {
			return err
		}
		size := int64(len(key) + len(value))
		if unread {
			t.unread.add(size)
		}
		row := state.Row{Key: key, Value: value}
		t.kinds[task.KindOf(row)].add(size)
		t.here[p].add(size)
		return w.Row(p, row)
	})
	if err != nil {
		return err
	}
	for _, r := range s.messages.invalid {
		if r.Partition != p || isDone(r.Offset) {
			continue
		}
		t.kinds[kindInvalid].add(int64(len(r.Key) + len(r.Value)))
		if err := w.Message(messageOf(r)); err != nil {
			return err
		}
	}
	return nil
}

func messageOf(r *kgo.Record) backup.Message {
	m := backup.Message{Key: r.Key, Value: r.Value, Time: r.Timestamp}
	for _, h := range r.Headers {
		m.Headers = append(m.Headers, backup.MessageHeader{Key: h.Key, Value: h.Value})
	}
	return m
}

func recordOf(m *backup.Message) *kgo.Record {
	r := &kgo.Record{Key: m.Key, Value: m.Value, Timestamp: m.Time}
	for _, h := range m.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return r
}
