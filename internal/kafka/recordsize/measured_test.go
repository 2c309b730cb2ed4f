package recordsize

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func orders(size int) (text []byte) {
	for random := rand.New(rand.NewPCG(1, 2)); len(text) < size; {
		text = fmt.Appendf(text, `{"order":%d,"status":"paid"},`, random.IntN(1000))
	}
	return text[:size]
}

// send compresses a record as the client does, checks that it can be read, and returns the size of its batch.
func send(t *testing.T, r *kgo.Record, codec kgo.CompressionCodecType) int {
	t.Helper()
	compressed, used := NewCompressor(func() kgo.CompressionCodecType { return codec }).Compress(new(bytes.Buffer), batchOf(r))
	if back, err := kgo.DefaultDecompressor().Decompress(compressed, used); err != nil || used != codec || !bytes.Equal(back, batchOf(r)) {
		t.Fatalf("the batch does not come back from codec %d: %v", used, err)
	}
	return batchHead + len(compressed)
}

func TestALargePayloadIsCompressedOnce(t *testing.T) {
	noise := make([]byte, 300<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	for name, payload := range map[string][]byte{
		"text": orders(1500 << 10), "zeros": make([]byte, 2<<20), "all types of blocks": slices.Concat(noise, make([]byte, 1<<20), orders(1<<18), noise),
		"beyond the window": bytes.Repeat(orders(1<<18), 36),
	} {
		l, before := New(Config{RecordBytes: 1 << 20}), largeCompressions.Load()
		if err := l.Check(payload, RowOverhead); err != nil {
			t.Fatal(err)
		}
		allowed := l.compressedPayload(payload, RowOverhead)
		size := send(t, &kgo.Record{Key: []byte("key"), Value: slices.Concat([]byte("\x01type"), payload)}, l.LargeCodec())
		if n := largeCompressions.Load() - before; n != 1 || size > allowed {
			t.Errorf("%s: compressed %d times, to %d bytes of %d", name, n, size, allowed)
		}
	}
}

func TestALargeOutputIsCompressedOnce(t *testing.T) {
	r := &kgo.Record{Key: []byte("key"), Value: orders(300 << 10), Headers: []kgo.RecordHeader{{Key: "h"}}}
	for _, codec := range []kgo.CompressionCodecType{kgo.CodecGzip, kgo.CodecSnappy, kgo.CodecLz4, kgo.CodecZstd} {
		before := largeCompressions.Load()
		want, size := CompressedSize(r, codec), send(t, r, codec)
		if n := largeCompressions.Load() - before; n != 1 || size != want {
			t.Errorf("codec %d: compressed %d times, to %d and %d bytes", codec, n, want, size)
		}
	}
}

func TestAResultServesOnlyItsOwnBytesAndCodec(t *testing.T) {
	payload := orders(largeBatch)
	for i := range mostKept + 2 {
		payload[len(payload)/2] = byte(i)
		measure(kgo.CodecZstd, payload, RowOverhead)
	}
	if n := len(measured.all()); n != mostKept {
		t.Errorf("%d results are kept", n)
	}
	send(t, &kgo.Record{Value: payload}, kgo.CodecGzip)
	payload[len(payload)/2]++
	send(t, &kgo.Record{Value: payload}, kgo.CodecZstd)
}
