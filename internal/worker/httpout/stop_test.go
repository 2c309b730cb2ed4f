package httpout

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

const keyedStep = `{"json":{"step":"charge"},"key":"k","tag":1}`

func (l *stepLab) stop() []byte {
	r := l.record(`{"path":"/stop","json":{"step":null},"key":"k","tag":2}`)
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: HeaderStop, Value: []byte("1")})
	return outbox.AppendRecord(nil, r)
}

func TestAStoppedAttemptEndsWithItsReportAfterTheCleanUp(t *testing.T) {
	for _, reopens := range []bool{false, true} {
		withStep(t, broken, func(l *stepLab) {
			var stops atomic.Int32
			stopped := make(chan struct{})
			l.becomes(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path != "/stop":
					streamed("cancellable", 0, "")(w, r)
					<-stopped
					time.Sleep(2 * stopTime)
					io.WriteString(w, `{"took":1,"error":"it was cancelled","stopped":true}`)
				case stops.Add(1) < 4 || !r.Close:
					w.WriteHeader(http.StatusMisdirectedRequest)
				default:
					close(stopped)
				}
			})
			l.send("a", keyedStep)
			pass(time.Second)
			l.putRows(time.Now(), 0, "a", l.stop())
			pass(time.Second)
			if reopens {
				l.close(0)
				l.open(0)
			}
			pass(stopTime)
			l.expect("answers and troubles during the clean-up", l.got("a")+l.troubles(), "")
			pass(stopTime)
			l.expect("answers", l.got("a"), "1=200 2=ended")
			l.expect("stops and cancelled attempts", []any{stops.Load(), l.counted(stepCancelled)}, []int{4, 1})
		})
	}
}

func TestAStopThatFindsNoProcessCutsOffOnlyACancellableAttempt(t *testing.T) {
	for options, want := range map[string]string{"cancellable": "1=timeout 2=ended", "within=1": "1=200 2=ended"} {
		withStep(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/stop" {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			time.Sleep(2 * time.Second) // The stop comes before the start.
			streamed(options, 2*stopTime, paid)(w, r)
		}, func(l *stepLab) {
			l.send("a", keyedStep)
			pass(time.Second)
			l.putRows(time.Now(), 0, "a", l.stop())
			pass(3 * stopTime)
			l.expect("answers", l.got("a"), want)
		})
	}
}

func TestAStopWithdrawsOnlyEarlierRequestsOfItsAddressAndKey(t *testing.T) {
	withStep(t, streamed("within=1", time.Second, paid), func(l *stepLab) {
		l.close(0)
		l.send("a", keyedStep, strings.Replace(keyedStep, `"k"`, `"other"`, 1))
		l.send("b", keyedStep)
		l.putRows(time.Now(), 0, "a", l.stop())
		l.putRows(time.Now(), 0, "c", l.stop())
		l.send("a", keyedStep)
		l.open(0)
		pass(time.Minute)
		l.expect("answers", []string{l.got("a"), l.got("b"), l.got("c")}, []string{"1=ended 2=ended 1=200 1=200", "1=200", "2=ended"})
		l.expect("attempts", l.asked.Load(), 3)
	})
}
