package statefuntest

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/zstd"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// The sizes of docs/reference/limits.md. They are repeated here, because the worker's packages would make every test depend on a Kafka client.
const (
	defaultRecordBytes = 1_048_588 + 64<<10
	defaultOutputBytes = 1 << 20
	defaultAnswerBytes = 32 << 20
	uncompressedBytes  = 16 << 20 // what a record of the application's own topics may have before it is compressed
	rowBytes           = 1 << 10  // what a row adds to a state or a message
	outboxBytes        = 4 << 10  // what a row adds to a request or to the value for a sink
	entryKeyBytes      = 170      // what the row key of a map's entry adds to the address and the name of the map
)

// checkRow refuses a payload that fits no record of the application's own topics, with the overhead of its row. The worker compresses a large
// one in the same way.
func (d *Deployment) checkRow(payload []byte, overhead int) error {
	most, size := cmp.Or(d.RecordBytes, defaultRecordBytes), len(payload)+overhead
	if size <= most {
		return nil
	}
	if size <= uncompressedBytes {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBetterCompression), zstd.WithEncoderConcurrency(1)) // fails only for wrong options
		if compressed := len(e.EncodeAll(payload, nil)); compressed+compressed/64+overhead <= most {
			return nil
		}
	}
	return fmt.Errorf("it has %d bytes, and a record takes %d after compression and %d before: make it smaller, or set Deployment.RecordBytes",
		size, most, max(most, uncompressedBytes))
}

// checkAnswerSize refuses the answer to one message. If a call has several, a worker repeats it with fewer.
func (d *Deployment) checkAnswerSize(body []byte, messages int) error {
	if most := cmp.Or(d.AnswerBytes, defaultAnswerBytes); messages == 1 && len(body) > most {
		return fmt.Errorf("it has %d bytes, and an answer may have %d: send less for one message, or set Deployment.AnswerBytes", len(body), most)
	}
	return nil
}

func (d *Deployment) checkMessage(to protocol.Address, payload []byte) error {
	return d.checkRow(payload, 2*len(to.ID)+rowBytes)
}

// requestSize is what Kafka's producer compares with max.request.size.
func requestSize(r *statefun.KafkaRecord) int {
	const heads = 61 + 21 // of a batch, and the largest one of a record
	varint := func(n int) int { return len(binary.AppendVarint(nil, int64(n))) }
	field := func(n int) int { return varint(n) + n }
	size := heads + field(len(r.Key)) + field(len(r.Value)) + varint(len(r.Headers))
	for _, h := range r.Headers {
		size += field(len(h.Key)) + field(len(h.Value))
	}
	return size
}
