package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestWindowsGoOnWithARelease changes the version of the worker and of the SDK while windows are
// open, closed, and waiting for their timers: on one state folder, in one group, back to the release,
// and with nothing but the changelog.
func TestWindowsGoOnWithARelease(t *testing.T) {
	t.Parallel()
	t.Run("python", func(t *testing.T) { windowsGoOn(t, (*taxis).inPython) })
	t.Run("go", func(t *testing.T) { windowsGoOn(t, (*taxis).inGo) })
}

// windowsGoOn takes a function that sets the module, and serves the windows on both SDKs.
func windowsGoOn(t *testing.T, serve func(*taxis) (released, current *url.URL)) {
	x := newTaxis(t)
	released, current := previousProgram(t), x.program
	releasedServer, currentServer := serve(x)
	folders := t.TempDir()
	start := func(program, name, folder string) *worker {
		x.program, x.worker, x.folder = program, name, filepath.Join(folders, folder)
		return x.startReady()
	}

	x.functions.use(releasedServer)
	w, beside := start(released, "first", "first"), (*worker)(nil)
	x.across("the release alone", func() {})
	// Only between two rounds is a window closed. So the SDK changes there too, once in each direction.
	x.functions.use(currentServer)
	x.across("a trial of the new SDK", func() { x.functions.use(releasedServer) })
	x.across("the upgrade", func() {
		w.stop()
		x.functions.use(currentServer)
		w = start(current, "first", "first")
	})
	x.functions.use(releasedServer)
	x.across("the release joins", func() {
		x.functions.use(releasedServer, currentServer)
		beside = start(released, "second", "second")
		wait.Until(t, "both versions to run partitions", func() bool { return w.running() > 0 && beside.running() > 0 })
	})
	x.across("the release leaves", func() {
		beside.stop()
		x.functions.use(currentServer)
	})
	x.across("the rollback", func() {
		w.stop()
		x.functions.use(releasedServer)
		w = start(released, "first", "first")
	})
	x.across("the upgrade from the changelog", func() {
		w.stop()
		x.functions.use(currentServer)
		w = start(current, "first", "empty")
	})
	w.stop()
}

// taxiDays is how many windows of a driver stay open. The plain state has room for four, so the
// others are in the map of open windows.
const taxiDays = 6

var taxiDrivers = []string{"driver-ada", "driver-bob", "driver-eve", "driver-joe", "driver-sue"}

// taxis is the application of testdata/tips.py or testdata/tips, whose windows add up the tips of a day.
type taxis struct {
	*kiosk
	url         string      // of the function, behind ServeHTTP
	holdsTimers atomic.Bool // if so, calls with a timer fail
	held        sync.Map    // of the drivers whose timer has failed
	rounds      int
	want        []string // the results of each driver so far
}

func newTaxis(t *testing.T) *taxis {
	x := &taxis{kiosk: newKiosk(t)}
	server := httptest.NewServer(x)
	t.Cleanup(server.Close)
	x.url = server.URL + "/"
	return x
}

func (x *taxis) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	if !x.holdsTimers.Load() || !bytes.Contains(body, []byte("statefun.window/Timer")) {
		r.Body = io.NopCloser(bytes.NewReader(body))
		x.functions.ServeHTTP(w, r)
		return
	}
	for _, driver := range taxiDrivers {
		if bytes.Contains(body, []byte(driver)) {
			x.held.Store(driver, true)
		}
	}
	http.Error(w, "timers are held", http.StatusServiceUnavailable)
}

// inPython keeps the module that the release has generated, as a user may.
func (x *taxis) inPython() (released, current *url.URL) {
	x.file = "testdata/tips.py"
	sdk := previousSDK(x.t)
	cmd := x.python(sdk, nil, "module", "--brokers", x.cluster.addr(), "--url", x.url)
	cmd.Stderr = x.t.Output()
	module, err := cmd.Output()
	if err != nil {
		x.t.Fatal(err)
	}
	x.setModule(string(module))
	return x.serve(sdk), x.serve(currentSDK)
}

func (x *taxis) inGo() (released, current *url.URL) {
	x.setModule(endpoint("taxi/*", x.url), egress("taxi/kafka"),
		ingress("taxi/fares", ingressTopic{"items", "taxi/Fare", []string{"taxi/driver"}}))
	return x.serveGo(process.Unpack(x.t, "../..", process.Previous)), x.serveGo("../..")
}

// serveGo builds the function with the SDK of a tree.
func (x *taxis) serveGo(tree string) *url.URL {
	cmd := exec.Command(buildWithSDK(x.t, tree, "tips"))
	cmd.Env = append(os.Environ(), "APPLICATION="+x.id)
	address := startCommand(x.t, "functions", cmd).AwaitMatch(x.t.Context(), regexp.MustCompile(`listening=(\S+)`))
	if address == nil {
		x.t.Fatal("the Go function has not started")
	}
	return &url.URL{Scheme: "http", Host: address[1]}
}

// across adds a fare to each window, and makes a change while the timers of these fares are held.
// So the versions before the change set timers, and those after it give the results.
func (x *taxis) across(what string, change func()) {
	x.held.Clear()
	x.holdsTimers.Store(true)
	x.sendFares()
	for _, driver := range taxiDrivers {
		wait.Until(x.t, "a timer of "+driver, func() bool { _, is := x.held.Load(driver); return is })
	}
	change()
	x.holdsTimers.Store(false)
	x.receipts.AwaitRecords(x.t, len(x.want)*len(taxiDrivers))
	for _, driver := range taxiDrivers {
		var got []string
		for _, r := range x.receipts.Of(x.topic("receipts"), driver) {
			got = append(got, string(r.Value))
		}
		if slices.Sort(got); !slices.Equal(got, x.want) {
			x.t.Fatalf("after %s, %s has the results\n%s\nwant\n%s", what, driver, strings.Join(got, "\n"), strings.Join(x.want, "\n"))
		}
	}
}

// sendFares also notes the results that are due. A window gets one fare in a round, so they do not
// depend on time. The fare of day 0 is from its last millisecond: that window closes in each round,
// and the next fare opens it again. The others are from midnight, so their windows stay open for a day.
func (x *taxis) sendFares() {
	x.rounds++
	var records []*kgo.Record
	for day := range 1 + taxiDays {
		start := time.Date(2020, time.January, 1+day, 0, 0, 0, 0, time.UTC)
		at, end, tip := start, start.AddDate(0, 0, 1), 100+day
		expect := func(revision int, final bool) {
			x.want = append(x.want, fmt.Sprintf(`{"start":%q,"end":%q,"value":{"cents":%d},"revision":%d,"final":%t}`,
				start.Format(time.RFC3339), end.Format(time.RFC3339), tip*x.rounds, revision, final))
		}
		if day == 0 {
			at = end.Add(-time.Millisecond)
			expect(2*x.rounds-2, false)
			expect(2*x.rounds-1, true)
		} else {
			expect(x.rounds-1, false)
		}
		for _, driver := range taxiDrivers {
			fare := fmt.Appendf(nil, `{"time":%q,"tip":%d}`, at.Format(time.RFC3339Nano), tip)
			records = append(records, &kgo.Record{Topic: x.topic("items"), Key: []byte(driver), Value: fare})
		}
	}
	slices.Sort(x.want)
	x.cluster.send(x.t, records...)
}
