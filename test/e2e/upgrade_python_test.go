package e2e

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestUpgradeWithWorkflowsSchedulesAndDates changes the version while runs of workflows wait, schedules tick and timers for a date are set:
// on one state folder, in a mixed group, back to the release, and with nothing but the changelog.
// The Python package changes too. Each run has one finished and one unfinished step at the change.
func TestUpgradeWithWorkflowsSchedulesAndDates(t *testing.T) {
	t.Parallel()
	o := newOffice(t, needBroker(t, embedded))
	old := o.start(o.released, "first", "first")
	o.awaitTicks()
	var upgraded *worker
	o.across(func() {
		old.Kill()
		missTick()
		o.functions.use(o.current.url)
		upgraded = o.start(o.current, "first", "first")
	})
	o.across(func() {
		o.functions.use(o.released.url, o.current.url)
		old = o.start(o.released, "second", "second")
		wait.Until(t, "each version to run a partition and its schedule", func() bool {
			return upgraded.running() == 1 && old.running() == 1 && old.metric("statefun_schedule_ticks_total") > 0
		})
	})
	if refusals := o.functions.refusals.Load(); refusals > 0 {
		t.Errorf("%d journals were refused, want none", refusals)
	}
	o.across(func() {
		upgraded.Kill()
		wait.Until(t, "the release to run all partitions", func() bool { return old.running() == officePartitions })
	})
	o.across(func() {
		old.stop()
		missTick()
		o.functions.use(o.current.url)
		upgraded = o.start(o.current, "second", "empty")
	})
	o.checkTicksAndAlarms()
	upgraded.stop()
}

const (
	officePartitions = 2
	runsInRound      = 8
	tickSeconds      = 2
)

// office is the application of testdata/office.py, with a schedule in each partition.
type office struct {
	t                 *testing.T
	app               *app
	released, current officeVersion
	functions         *functionServers
	folders, zones    string
	steps             string // the folder in which steps note their keys
	schedules         []string
	seen              *reader.Reader
	runs              int
}

// officeVersion is a worker's program, and the URL of the functions on the Python package of the same commit.
type officeVersion struct {
	program string
	url     *url.URL
}

// functionServers is a load balancer. Its servers take turns.
type functionServers struct {
	url             string
	servers         atomic.Pointer[[]*url.URL]
	calls, refusals atomic.Int64
}

func newFunctionServers(t *testing.T, first *url.URL) *functionServers {
	f := &functionServers{}
	f.use(first)
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	f.url = server.URL + "/"
	return f
}

func (f *functionServers) use(servers ...*url.URL) { f.servers.Store(&servers) }

func (f *functionServers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	servers := *f.servers.Load()
	proxy := httputil.NewSingleHostReverseProxy(servers[int(f.calls.Add(1))%len(servers)])
	proxy.ModifyResponse = func(answer *http.Response) error {
		if answer.StatusCode == http.StatusConflict {
			f.refusals.Add(1)
		}
		return nil
	}
	proxy.ServeHTTP(w, r)
}

func newOffice(t *testing.T, c *cluster) *office {
	a := newApp(t, c)
	o := &office{t: t, app: a, folders: t.TempDir(), zones: writeRestlessZone(t), steps: t.TempDir()}
	for _, topic := range []string{"applications", "approvals", "questions", "decisions", "ticks", "alarms"} {
		c.createTopic(t, a.topic(topic), officePartitions)
	}
	o.seen = c.read(t, a.topic("questions"), a.topic("decisions"), a.topic("ticks"), a.topic("alarms"))

	sources := previousSDK(t)
	o.released, o.current = officeVersion{previousProgram(t), o.serve(sources)}, officeVersion{a.program, o.serve("../../python/src")}
	o.functions = newFunctionServers(t, o.released.url)

	documents := []string{
		o.output(o.python(sources, "module", "--brokers", c.addr(), "--url", "${FUNCTIONS_URL}")),
		fmt.Sprintf("---\nkind: statefun-kafka.v1/application\nspec: {partitions: %d}\n", officePartitions),
	}
	for i := 0; len(o.schedules) < officePartitions; i++ {
		if name := fmt.Sprint("clock-", i); int(router.Partition("office/"+name, officePartitions)) == len(o.schedules) {
			o.schedules = append(o.schedules, name)
			documents = append(documents, "---\nkind: statefun-kafka.v1/schedule\n",
				fmt.Sprintf("spec: {id: office/%s, cron: '* * * * *', zone: %s, function: office/clock, missed: all}\n", name, restlessZone))
		}
	}
	a.setModule(documents...)
	return o
}

// python is a command of the package in the folder sources.
func (o *office) python(sources, command string, flags ...string) *exec.Cmd {
	interpreter, err := sdks.PythonTools(o.t.Context())
	if err != nil {
		o.t.Fatal(err)
	}
	cmd := exec.Command(interpreter, append([]string{"-m", "statefun_kafka", command, "testdata/office.py"}, flags...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+sources, "TOPIC_PREFIX="+o.app.topic(""), "STEPS_FOLDER="+o.steps)
	return cmd
}

func (o *office) output(cmd *exec.Cmd) string {
	cmd.Stderr = o.t.Output()
	out, err := cmd.Output()
	if err != nil {
		o.t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}

func (o *office) serve(sources string) *url.URL {
	address := realkafka.FreeAddress(o.t)
	_, port, _ := net.SplitHostPort(address)
	startCommand(o.t, "functions", o.python(sources, "serve", "--port", port)).awaitLine(o.t, "served at")
	return &url.URL{Scheme: "http", Host: address}
}

func (o *office) start(v officeVersion, name, folder string) *worker {
	o.app.program, o.app.worker, o.app.folder = v.program, name, filepath.Join(o.folders, folder)
	o.app.env = []string{"FUNCTIONS_URL=" + o.functions.url, "ZONEINFO=" + o.zones}
	return o.app.startReady()
}

// values are those that a topic has for a key so far.
func (o *office) values(topic, key string) (values []string) {
	for _, r := range o.seen.Of(o.app.topic(topic), key) {
		values = append(values, string(r.Value))
	}
	return values
}

// across begins runs, changes the workers while the runs wait for their approval, and lets the runs end. It checks the runs of earlier rounds again.
func (o *office) across(change func()) {
	first := o.runs
	o.runs += runsInRound
	step := func(topic, prefix, value, effects string) {
		for run := first; run < o.runs; run++ {
			o.app.cluster.send(o.t, &kgo.Record{Topic: o.app.topic(topic), Key: fmt.Append(nil, prefix, run), Value: []byte(value)})
		}
		wait.Until(o.t, fmt.Sprintf("the %s of %d runs", effects, o.runs), func() bool { return len(o.seen.Keys(o.app.topic(effects))) >= o.runs })
	}
	step("applications", "", "{}", "questions")
	o.eachStep(first, func(file string) {
		wait.Until(o.t, "an attempt of a step", func() bool { return len(stepKeys(file)) > 0 })
	})
	change()
	o.eachStep(first, func(file string) {
		if err := os.WriteFile(file+".allowed", nil, 0o644); err != nil {
			o.t.Fatal(err)
		}
	})
	step("approvals", "of-", `{"by":"Ada"}`, "decisions")
	o.awaitTicks()
	for run := range o.runs {
		questions, decisions := o.values("questions", fmt.Sprint("of-", run)), o.values("decisions", fmt.Sprint(run))
		if len(questions) != 1 || !slices.Equal(decisions, []string{questions[0] + " approved by Ada"}) {
			o.t.Fatalf("run %d has asked %q and decided %q, want one of each with the same number", run, questions, decisions)
		}
	}
	o.eachStep(0, func(file string) {
		if keys := stepKeys(file); len(keys) < 2 || len(slices.Compact(keys)) != 1 {
			o.t.Fatalf("the step of run %s had the keys %q, want the same before and after the change", filepath.Base(file), stepKeys(file))
		}
	})
}

// eachStep calls do for the step register of each run from first on, with the path of the step's
// files without their extension.
func (o *office) eachStep(first int, do func(file string)) {
	for run := first; run < o.runs; run++ {
		do(filepath.Join(o.steps, strconv.Itoa(run)))
	}
}

// stepKeys are the idempotency keys of the attempts so far.
func stepKeys(file string) []string {
	text, _ := os.ReadFile(file + ".keys") // the first attempt makes the file
	return strings.Fields(string(text))
}

// awaitTicks waits until the workers that run now have sent a tick of each schedule, and so have written its position and a timer.
func (o *office) awaitTicks() {
	now := time.Now().Unix()
	next := fmt.Sprint(now - now%tickSeconds + tickSeconds)
	for _, name := range o.schedules {
		wait.Until(o.t, "a tick of "+name, func() bool {
			return slices.ContainsFunc(o.values("ticks", name), func(tick string) bool { return tick >= next })
		})
	}
}

// missTick lets a planned time pass while no worker runs. Only the stored position can tell the next worker of that time.
func missTick() {
	const period = tickSeconds * time.Second
	time.Sleep(time.Until(time.Now().Truncate(period).Add(period)))
}

// checkTicksAndAlarms wants one tick for each planned time, and one alarm for each tick.
func (o *office) checkTicksAndAlarms() {
	for _, name := range o.schedules {
		ticks := o.values("ticks", name)
		first, _ := strconv.Atoi(ticks[0])
		for i, tick := range ticks {
			if tick != strconv.Itoa(first+i*tickSeconds) {
				o.t.Fatalf("%s has the ticks %q, want one every %d seconds", name, ticks, tickSeconds)
			}
		}
		ticks = ticks[:len(ticks)-1] // the timer of the last tick has seen no change of the version
		wait.Until(o.t, "the alarms of "+name, func() bool { return len(o.values("alarms", name)) >= len(ticks) })
		if alarms := o.values("alarms", name)[:len(ticks)]; !slices.Equal(alarms, ticks) {
			o.t.Errorf("%s has the alarms %q, want %q", name, alarms, ticks)
		}
	}
}

const restlessZone = "Test/Restless"

// writeRestlessZone writes a folder for ZONEINFO with a zone whose clock jumps a minute ahead at each even second of the next hours, and back at
// each odd one. A time that a clock skips gets its tick at once. So a schedule for each minute ticks every two seconds, also in a released program.
func writeRestlessZone(t *testing.T) (folder string) {
	const jumps = 4 * 60 * 60
	// The format is version 1 of RFC 8536: six counts, the times of the jumps, the kind of time after each jump, the kinds, and their name.
	file := append([]byte("TZif"), make([]byte, 16)...)
	for _, count := range []uint32{0, 0, 0, jumps, 2, 4} {
		file = binary.BigEndian.AppendUint32(file, count)
	}
	begin := uint32(time.Now().Truncate(time.Minute).Unix())
	for i := range uint32(jumps) {
		file = binary.BigEndian.AppendUint32(file, begin+i)
	}
	utc, minuteAhead := []byte{0, 0, 0, 0, 0, 0}, []byte{0, 0, 0, 60, 0, 0}
	file = slices.Concat(file, slices.Repeat([]byte{1, 0}, jumps/2), utc, minuteAhead, []byte("TST\x00"))

	folder = t.TempDir()
	path := filepath.Join(folder, restlessZone)
	if err := os.Mkdir(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, file, 0o644); err != nil {
		t.Fatal(err)
	}
	return folder
}
