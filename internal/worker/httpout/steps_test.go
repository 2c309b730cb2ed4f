package httpout

import (
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

// payloadWith returns the payload of a request whose row has one more header.
func (l *loop) payloadWith(header, value string) []byte {
	r := l.record(`{}`)
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: header, Value: []byte(value)})
	return outbox.AppendRecord(nil, r)
}

func TestNoRequestBeginsWhile256MiBOfLargeRequestsAreUnderWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const size, atOnce, all = 16 << 20, 16, 18
		l, answer := start(t, egress("http://bank/")), make(chan struct{})
		defer close(answer)
		var begun atomic.Int32
		l.inMemory(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			begun.Add(1)
			<-answer
		})
		for i := range all { // The service goes by the size in the header, so the parts can be small.
			l.putRows(time.Now(), 0, strconv.Itoa(i), l.payloadWith(HeaderSize, strconv.Itoa(size)), outbox.NewPart([]byte(`{}`)))
		}
		for want := int32(atOnce); want <= all; want++ {
			time.Sleep(time.Second)
			if got := begun.Load(); got != want {
				t.Fatalf("%d requests have begun after %d answers, want %d", got, want-atOnce, want)
			}
			answer <- struct{}{}
		}
	})
}

func TestTheNextOwnerBeginsNoRequestWhoseWithdrawalComesManyRowsLater(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const steps = 2*readRows + 1
		l := prepare(t, egress("http://bank/"))
		l.inMemory(func(http.ResponseWriter, *http.Request) { t.Error("a withdrawn request was made") })
		mark := MarkOf(protocol.Address{Type: protocol.SplitTypeName("shop/account"), ID: "a"}, "r", 0)
		l.putRows(time.Now(), 0, "a", slices.Repeat([][]byte{l.payloadWith(HeaderRun, "r.0")}, steps)...)
		l.putRows(time.Now(), 0, "a", outbox.AppendRecord(nil, &kgo.Record{Topic: "+", Key: []byte{}, Value: mark[:]}))
		l.open(0)
		l.await(steps)
	})
}
