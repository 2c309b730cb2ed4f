package virtual

import (
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// NewCluster is kfake.NewCluster on the network in memory.
func NewCluster(options ...kfake.Opt) (*kfake.Cluster, error) {
	return kfake.NewCluster(append([]kfake.Opt{kfake.ListenFn(memnet.Listen)}, options...)...)
}

// NewClient is kgo.NewClient with ClientOptions.
func NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(ClientOptions(options...)...)
}

// ClientOptions gives what a Kafka client needs on the virtual clock, followed by more options.
func ClientOptions(more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{sharedCoders, dial.Over(memnet.Dial)}, more...)
}

// sharedCoders makes the coders of zstd before any test runs. A coder has a channel, and a channel that was made on one virtual clock ends the
// process when it is used on another clock, or by the finalizer with which the Kafka client closes its decoders.
var sharedCoders = func() kgo.Opt {
	for _, size := range []int{1, 1 << 20} { // recordsize has an encoder for small records and one for large ones
		recordsize.CompressedSize(&kgo.Record{Value: make([]byte, size)}, kgo.CodecZstd)
	}
	decoder, _ := zstd.NewReader(nil) // fails for wrong options only
	return kgo.WithDecompressor(decompressor{kgo.DefaultDecompressor(), decoder})
}()

type decompressor struct {
	others kgo.Decompressor
	zstd   *zstd.Decoder
}

// Decompress uses the shared decoder for zstd.
func (d decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecZstd {
		return d.zstd.DecodeAll(src, nil)
	}
	return d.others.Decompress(src, codec)
}
