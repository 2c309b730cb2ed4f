package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// pageBytes bounds the bytes of a page; its first letter may be larger.
const pageBytes = 4 << 20

// List is DeadLetters of control.Worker.
func (l *Letters) List(ctx context.Context, q control.LetterQuery) (page control.LetterPage, err error) {
	if err := l.look(ctx); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return page, nil // whoever has deleted it has deleted its letters
	} else if err != nil {
		return page, err
	}
	before, err := l.owned(ctx)
	if err != nil {
		return page, err
	}
	decoding, cancel := untilPageIsDue(ctx, &q)
	defer cancel()
	bytes := 0
	for _, partition := range l.withoutUnwritten(ctx, slices.Sorted(maps.Keys(before))) {
		if q.After != nil && partition < q.After.Partition {
			continue
		}
		var undecided error // the list would look complete without that letter
		selects := func(r *kgo.Record) bool {
			is, err := l.selects(decoding, r, &q)
			undecided = cmp.Or(undecided, err)
			return is
		}
		search := cluster.Search{
			Topic: l.Topic, Partition: partition, Selects: selects,
			From: q.From, To: q.To, Oldest: q.Oldest, Until: q.Until, Limit: q.Limit - len(page.Letters), Bytes: pageBytes - bytes,
		}
		if q.After != nil && q.After.Partition == partition {
			search.After = &q.After.Offset
		}
		if search.Bytes <= 0 {
			search.Limit = 0 // which tells whether there are more
		}
		found, err := l.Cluster.Search(ctx, search)
		if err = cmp.Or(err, undecided); err != nil {
			return page, err
		}
		for _, r := range found.Records {
			letter := Parse(r)
			shown, err := l.show(&letter)
			if err != nil {
				return page, err
			}
			shown.Decoded = l.decode(decoding, &letter, bytes < pageBytes)
			page.Letters = append(page.Letters, shown)
			bytes += letter.Size() + decodedSize(shown.Decoded)
		}
		if found.Next != nil {
			page.Next = &control.LetterPosition{Partition: partition, Offset: *found.Next}
			break
		}
	}
	after, err := l.owned(ctx)
	if err == nil && !maps.Equal(before, after) { // others may have treated letters meanwhile
		err = fmt.Errorf("%w any more", control.ErrNotOwned)
	}
	return page, err
}

// withoutUnwritten drops, with one question, the partitions that have never had a letter. A search asks
// several questions for each partition, which is too long for a status while the brokers are slow.
func (l *Letters) withoutUnwritten(ctx context.Context, partitions []int32) []int32 {
	asked := make([]module.TopicPartition, len(partitions))
	for i, p := range partitions {
		asked[i] = module.TopicPartition{Topic: l.Topic, Partition: p}
	}
	ends, _ := l.Cluster.EndsOf(ctx, asked) // the search of such a partition reports the error
	return slices.DeleteFunc(partitions, func(p int32) bool {
		end, known := ends[module.TopicPartition{Topic: l.Topic, Partition: p}]
		return known && end == 0
	})
}

// selects reports whether the query asks for a letter. Applications may share a dead-letter topic.
func (l *Letters) selects(ctx context.Context, r *kgo.Record, q *control.LetterQuery) (bool, error) {
	if len(l.Registries) == 0 && !strings.HasPrefix(string(r.Key), q.Prefix) { // which spares most letters their parsing
		return false, nil
	}
	letter := Parse(r)
	selected := letter.Application == l.Application &&
		(q.Function == protocol.TypeName{} || letter.Target != nil && letter.Target.Type == q.Function) &&
		(q.Reason == "" || letter.Reason == q.Reason)
	if !selected {
		return false, nil
	}
	return l.hasPrefix(ctx, &letter, q.Prefix)
}

// show describes a letter, with what has become of it as far as that is committed.
func (l *Letters) show(found *Letter) (control.DeadLetter, error) {
	r := found.Record
	at := control.LetterPosition{Partition: r.Partition, Offset: r.Offset}
	d := control.DeadLetter{
		LetterPosition: at, Time: r.Timestamp, Reason: found.Reason, Detail: found.Detail, Key: string(r.Key), Egress: found.Egress, From: found.Sender,
		Origin: (*control.Origin)(task.PlaceOf(found.Origin)), Headers: make([]control.Header, 0, len(found.Headers)),
		Value: control.Value{Size: max(len(r.Value), found.LeftOut), Bytes: r.Value},
	}
	d.TableRow = d.Origin != nil && l.isTable(d.Origin.Topic)
	for _, h := range found.Headers {
		d.Headers = append(d.Headers, control.Header(h))
	}
	if !found.Timestamp.IsZero() {
		d.Timestamp = &found.Timestamp
	}
	if found.Attempts > 0 {
		d.Failures = &control.LetterFailures{
			Attempts: found.Attempts, First: found.FirstFailure, FirstError: found.FirstError, Last: found.LastFailure, LastError: found.LastError,
		}
	}
	if found.Target != nil {
		d.Function = found.Target.Type.String()
		showMessage(&d, r.Value)
	}
	m, err := l.committedMark(at)
	d.Treated = m.treatedOf(l.id, r.Timestamp)
	return d, err
}

// isTable reports whether a topic, or the name of a source, belongs to a table.
func (l *Letters) isTable(name string) bool {
	for i := range l.Module.Ingresses {
		in := &l.Module.Ingresses[i]
		for j := range in.Topics {
			if t := &in.Topics[j]; t.First && (t.Topic == name || in.SourceName(t.Topic) == name) {
				return true
			}
		}
	}
	return false
}

// showMessage shows the argument of a message instead of the message around it.
func showMessage(d *control.DeadLetter, invocation []byte) {
	caller, argument, err := protocol.ParseInvocation(invocation)
	if err != nil || argument == nil {
		return
	}
	typename, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil {
		return
	}
	d.Value = control.Value{Type: typename, Size: len(value), Bytes: value}
	if caller != nil {
		d.From = caller.String()
	}
}
