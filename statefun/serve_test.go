package statefun_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// service is a served function that waits for the test.
type service struct {
	addr    string
	entered chan *statefun.Context // each call
	leave   chan struct{}          // closed: calls may return
	deaf    chan struct{}          // closed: nobody takes connections any more
	stop    context.CancelFunc
	result  chan error // of Serve
}

// startService serves a function until the test says stop.
func startService(t *testing.T, grace time.Duration) *service {
	t.Helper()
	s := &service{entered: make(chan *statefun.Context), leave: make(chan struct{}), deaf: make(chan struct{}), result: make(chan error, 1)}
	h := handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
		s.entered <- ctx
		<-s.leave
		return nil
	})
	h.Grace = grace
	l, err := memnet.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.addr = l.Addr().String()
	ctx, cancel := context.WithCancel(t.Context())
	s.stop = cancel
	go func() { s.result <- h.Serve(ctx, &listener{Listener: l, closed: s.deaf}) }()
	return s
}

// listener tells when it is closed.
type listener struct {
	net.Listener
	closed chan struct{}
	once   sync.Once
}

// Close is net.Listener's.
func (l *listener) Close() error {
	defer l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// call posts a call; its status is 0 when the connection was cut.
func (s *service) call(t *testing.T) <-chan int {
	request, status := oneMessage(t), make(chan int, 1)
	go func() {
		answer, err := memnet.HTTPClient().Post("http://"+s.addr+"/any/path", "application/octet-stream", bytes.NewReader(request))
		if err != nil {
			status <- 0
			return
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		_ = answer.Body.Close()
		status <- answer.StatusCode
	}()
	return status
}

func TestServeLetsRunningCallsEnd(t *testing.T) { virtual.Test(t, testServeLetsRunningCallsEnd) }

func testServeLetsRunningCallsEnd(t *testing.T) {
	s := startService(t, 0)
	status := s.call(t)
	ctx := <-s.entered
	s.stop()
	<-s.deaf
	select {
	case err := <-s.result:
		t.Fatalf("Serve returned %v while a call ran", err)
	case <-ctx.Done():
		t.Fatal("the running call was cancelled")
	default:
	}
	close(s.leave)
	if got := <-status; got != http.StatusOK {
		t.Errorf("the call that ran got status %d", got)
	}
	if err := <-s.result; err != nil {
		t.Errorf("Serve returned %v", err)
	}
}

func TestTheHealthCheckFailsWhileAStepIsStuckInAllItsPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		step := &steps.Step{Name: "s", Timeout: time.Second, Concurrent: 1, Bind: func(*steps.Request) (func(context.Context) steps.Report, error) {
			return func(context.Context) steps.Report { <-release; return steps.Report{Error: "late"} }, nil
		}}
		h, err := statefun.NewHandler(statefun.Function{Type: "example/f", States: []statefun.State{statefun.StepsAsState([]*steps.Step{step})},
			Invoke: func(*statefun.Context, statefun.Message) error { return nil }})
		if err != nil {
			t.Fatal(err)
		}
		l, err := memnet.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go h.Serve(t.Context(), l)
		ask := func(method, body string) int {
			r, _ := http.NewRequest(method, "http://"+l.Addr().String(), strings.NewReader(body))
			r.Close = true
			answer, err := memnet.HTTPClient().Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer answer.Body.Close()
			_, _ = io.Copy(io.Discard, answer.Body)
			return answer.StatusCode
		}
		ask(http.MethodPost, `{"step":"s","key":"k","attempt":1,"tag":"t","arguments":1}`)
		stuck := ask(http.MethodGet, "")
		close(release)
		synctest.Wait()
		if freed := ask(http.MethodGet, ""); stuck != http.StatusServiceUnavailable || freed != http.StatusOK {
			t.Errorf("the health check has status %d while the step is stuck, and %d afterwards", stuck, freed)
		}
	})
}

func TestServeCutsOffWhatRunsTooLong(t *testing.T) {
	virtual.Test(t, testServeCutsOffWhatRunsTooLong)
}

func testServeCutsOffWhatRunsTooLong(t *testing.T) {
	s := startService(t, time.Millisecond)
	status := s.call(t)
	ctx := <-s.entered
	s.stop()
	if err := <-s.result; !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "cut off") {
		t.Errorf("Serve returned %v", err)
	}
	<-ctx.Done()
	if got := <-status; got != 0 {
		t.Errorf("the call that was cut off got status %d", got)
	}
	close(s.leave)
}

func TestServeNamesWhatIsWrong(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	if err := statefun.Serve(t.Context(), taken.Addr().String(), statefun.Function{Type: "test/f", Invoke: nothing}); err == nil || !strings.Contains(err.Error(), taken.Addr().String()) {
		t.Errorf("an address that is taken: %v", err)
	}
	if err := statefun.Serve(t.Context(), "127.0.0.1:0", statefun.Function{Type: "f"}); err == nil || !strings.Contains(err.Error(), `"f"`) {
		t.Errorf("a bad function: %v", err)
	}
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = closed.Close()
	if err := handler(t, nothing).Serve(t.Context(), closed); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a listener that is closed: %v", err)
	}
}

// A listener that breaks ends Serve with an error, and with it what was connected before.
func TestServeServesNothingAfterItsEnd(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	go func() { result <- handler(t, nothing).Serve(context.Background(), l) }()
	client := &http.Client{Transport: &http.Transport{}}
	call := func() error {
		answer, err := client.Post("http://"+l.Addr().String()+"/", "application/octet-stream", bytes.NewReader(oneMessage(t)))
		if err != nil {
			return err
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		return answer.Body.Close()
	}
	if err := call(); err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
	if err := <-result; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Serve returned %v", err)
	}
	if err := call(); err == nil {
		t.Error("a call on the connection of the first one was answered after Serve had returned")
	}
}
