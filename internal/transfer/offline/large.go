package offline

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
)

// Workers write rows that fit their topic only compressed, so commands must write such rows too. The
// client compares sizes before compression. As in transaction.Sender, a wide client takes records of any
// size, and the writer then has to end the batches itself. That is slower, so a writer becomes wide only
// when it meets such a row.

type topicPartition struct {
	topic     string
	partition int32
}

// IsWide reports whether WidenWriter was called.
func (w *Writer) IsWide() bool { return w.wide != nil }

// Takes reports whether the writer can send a record without WidenWriter.
func (w *Writer) Takes(r *kgo.Record) bool {
	return w.IsWide() || transaction.FitsBatch(r, int(w.batchBytes(r.Topic)))
}

// WidenWriter lets the writer send records that fit only compressed. Call it after a commit; it begins
// the next transaction.
func (a *Application) WidenWriter(ctx context.Context) error {
	w := a.Writer
	compressor := recordsize.NewCompressor(func() kgo.CompressionCodecType { return kgo.CodecZstd })
	config := w.Config
	config.Options = append(slices.Clone(config.Options),
		kgo.WithCompressor(compressor), kgo.ProducerBatchMaxBytesFn(func(string) int32 { return requestBytes }))
	w.Close()
	w.wide = map[topicPartition]int{}
	if err := w.open(ctx, config); err != nil {
		return err
	}
	if err := a.CheckPlace(ctx); err != nil { // The new producer is not fenced by a run that has begun meanwhile.
		return err
	}
	return w.Begin()
}

// makeRoom ends the batches of a wide client if a record does not fit the batch of its partition. So a
// large record has a batch of its own.
func (w *Writer) makeRoom(ctx context.Context, r *kgo.Record) error {
	at, size := topicPartition{r.Topic, r.Partition}, recordsize.Size(r)
	if w.wide[at]+size > int(w.batchBytes(r.Topic)) {
		if err := w.Flush(ctx); err != nil {
			return err
		}
		clear(w.wide)
	}
	w.wide[at] += size
	return nil
}
