package admincli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// imported is the total that the file of states has for each cart.
const imported = 1_000_000

// chains notes the total that each call sees and leaves. Each call has to see what the one before has left, or the imported total, and
// that only once.
type chains struct {
	mu     sync.Mutex
	last   map[string]int32
	jumped map[string]bool
	calls  int
	faults []string
}

func (c *chains) add(ctx *statefun.Context, _ statefun.Message) error {
	n, err := total.Get(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	id := ctx.Self().ID
	c.calls++
	switch {
	case n == c.last[id]:
	case n == imported && !c.jumped[id]:
		c.jumped[id] = true
	default:
		c.faults = append(c.faults, fmt.Sprintf("%s sees %d after %d", id, n, c.last[id]))
	}
	c.last[id] = n + 1
	total.Set(ctx, n+1)
	return nil
}

func (c *chains) done() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls
}

// seen is how many carts have had a call with the imported total.
func (c *chains) seen() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.jumped)
}

// writeStates writes a file with a total for each of n carts.
func writeStates(t *testing.T, n, total int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "states.jsonl")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	out := bufio.NewWriter(f)
	for i := range n {
		fmt.Fprintf(out, `{"function": "shop/cart", "id": "cart-%d", "state": "total", "type": "io.statefun.types/int", "value": %d}`+"\n", i, total)
	}
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// latencies counts the calls since the worker's start whose effects were committed within some seconds.
type latencies map[float64]float64

var latencyBucket = regexp.MustCompile(`(?m)^statefun_function_latency_seconds_bucket\{.*le="([^"]+)"\} (\S+)$`)

func (d *dev) latencies() latencies {
	d.t.Helper()
	answer, err := http.Get("http://" + d.admin + "/metrics")
	if err != nil {
		d.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		d.t.Fatal(err)
	}
	l := latencies{}
	for _, match := range latencyBucket.FindAllStringSubmatch(string(text), -1) {
		bound, err := strconv.ParseFloat(match[1], 64)
		count, err2 := strconv.ParseFloat(match[2], 64)
		if err := errors.Join(err, err2); err != nil {
			d.t.Fatal(err)
		}
		l[bound] += count
	}
	return l
}

// since says within which time half of the calls were done since then, and 99 of 100.
func (l latencies) since(before latencies) string {
	all := l[math.Inf(1)] - before[math.Inf(1)]
	text := fmt.Sprintf("%.0f calls", all)
	for _, share := range []float64{.5, .99} {
		lower, below := 0., 0.
		for _, bound := range slices.Sorted(maps.Keys(l)) {
			n := l[bound] - before[bound]
			if n < share*all {
				lower, below = bound, n
				continue
			}
			text += fmt.Sprintf(", %g %% within %.1f ms", 100*share, 1000*(lower+(bound-lower)*(share*all-below)/max(n-below, 1)))
			break
		}
	}
	return text
}

// load sends orders for some carts until ctx is done, and returns how many it has sent.
func (d *dev) load(ctx context.Context, carts, perSecond int) (sent int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(d.addr), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		d.t.Error(err)
		return 0
	}
	defer client.Close()
	const every = 10 * time.Millisecond
	for tick := time.NewTicker(every); ; {
		select {
		case <-ctx.Done():
			tick.Stop()
			if err := client.Flush(d.t.Context()); err != nil {
				d.t.Error(err)
			}
			return sent
		case <-tick.C:
		}
		for range perSecond * int(every) / int(time.Second) {
			client.Produce(d.t.Context(), &kgo.Record{Key: fmt.Append(nil, "cart-", sent%carts), Value: []byte("\x0a\x04book")}, func(_ *kgo.Record, err error) {
				if err != nil {
					d.t.Error(err)
				}
			})
			sent++
		}
	}
}

func TestStatesAreImportedUnderLoad(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	carts, perSecond, quiet := 10_000, 500, time.Second
	if text := os.Getenv("IMPORTED_STATES"); text != "" { // to measure
		if _, err := fmt.Sscanf(text, "%d/%d", &carts, &perSecond); err != nil {
			t.Fatalf("IMPORTED_STATES %q: want STATES/ORDERS-PER-SECOND: %v", text, err)
		}
		quiet = 5 * time.Second
	}
	const busy = 50
	c := &chains{last: map[string]int32{}, jumped: map[string]bool{}}
	d := startFunctions(t, c.add)
	states := writeStates(t, carts, imported)
	command := []string{"state", "import", "--module", d.module, "--brokers", d.addr, states}

	loading, stop := context.WithCancel(t.Context())
	defer stop()
	sent := make(chan int)
	go func() { sent <- d.load(loading, busy, perSecond) }()
	wait.WithProgress(t, "the first orders", func() (int, bool) { return c.done(), c.done() >= perSecond/2 })
	began := d.latencies()
	time.Sleep(quiet)
	before := d.latencies()
	if out := d.run(0, append(command, "--dry-run")...); !strings.Contains(out, fmt.Sprint(carts, " states checked")) {
		t.Error(out)
	}
	checked := d.latencies()
	out := d.run(0, command...)
	t.Logf("before: %s\nduring: %s\n%s", before.since(began), d.latencies().since(checked), out)
	if !strings.Contains(out, fmt.Sprint(carts, " states imported")) {
		t.Error(out)
	}
	wait.WithProgress(t, "an order for each imported cart", func() (int, bool) { return c.seen(), c.seen() >= busy })
	stop()
	n := <-sent
	wait.WithProgress(t, "a call for each order", func() (int, bool) { return c.done(), c.done() >= n })
	d.await([]string{"backlog"}, "no message waits")
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls != n || len(c.faults) > 0 || len(c.jumped) != busy {
		t.Errorf("%d calls for %d orders, %d carts have seen the import, and %d calls a wrong total: %.300q", c.calls, n, len(c.jumped), len(c.faults), c.faults)
	}
	d.run(0, "state", "get", fmt.Sprint("shop/cart/cart-", carts-1), "total")
	if out := d.run(0, "audit"); !strings.Contains(out, "import-states") || !strings.Contains(out, "shop/cart") {
		t.Error(out)
	}
}

// A worker dies while it has a part of the values. The others write them when they have its partitions.
func TestAnImportGoesOnWhenAWorkerDies(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	const carts = 30_000
	d := startDev(t, &shop{})
	folder := t.TempDir()
	other := process.Run(t, folder, "other", exec.Command(d.program, "run", "--module", d.module, "--brokers", d.addr, "--log-format", "json",
		"--worker-id", "other", "--admin-addr", "127.0.0.1:0", "--state-dir", filepath.Join(folder, "state")))
	if other.Await(t.Context(), "partitions run") == "" {
		t.Fatal("the other worker did not start")
	}
	d.await([]string{"workers", "--output", "json"}, `"other"`, `"admin"`)
	ended := make(chan string)
	states := writeStates(t, carts, 7)
	go func() {
		out, code := d.try("state", "import", "--module", d.module, "--brokers", d.addr, states)
		ended <- fmt.Sprint(out, "exit code ", code)
	}()
	d.await([]string{"audit", "--output", "json"}, `"worker": "other"`)
	other.Kill()
	if out := <-ended; !strings.Contains(out, fmt.Sprint(carts, " states imported")) || !strings.Contains(out, "exit code 0") {
		t.Error(out)
	} else {
		t.Log(out)
	}
	d.run(0, "state", "export", "--module", d.module, "--brokers", d.addr, filepath.Join(folder, "states.jsonl"))
	text, err := os.ReadFile(filepath.Join(folder, "states.jsonl"))
	if err != nil || strings.Count(string(text), `"value":7,`) != carts {
		t.Errorf("%d states are there, %v", strings.Count(string(text), `"value":7,`), err)
	}
}
