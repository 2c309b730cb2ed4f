package docs

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTheRecipesRunAsWritten(t *testing.T) {
	t.Parallel()
	p, r := find(t, "docs/write/time-recipes.md"), newReader(t)
	r.activate()
	r.follow(p, p.blocks)
}

func TestSlowTheGuideToWindowsRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := find(t, "docs/write/windows.md"), newReader(t)
	r.activate()
	r.follow(p, p.blocks)
}

// An oldRecord was written so many seconds after the year 2020 began.
type oldRecord struct {
	second            int
	topic, key, value string
}

// backlogCopies is the number of keys for which each record is written.
const backlogCopies = 100

// writeBacklog writes many large records, so that a worker cannot read all of them before the first timers are due.
func (r *reader) writeBacklog(records []oldRecord, output string) {
	r.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(r.ports.Replace("127.0.0.1:9092")))
	r.must(err)
	defer client.Close()
	r.keepOldRecords(client, output)
	padding := []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 96<<10)}}
	_, _ = rand.Read(padding[0].Value) // it never fails
	for _, each := range records {
		r.keepOldRecords(client, each.topic)
		var copies []*kgo.Record
		for i := range backlogCopies {
			copies = append(copies, &kgo.Record{Topic: each.topic, Key: fmt.Appendf(nil, "%d-%s", i, each.key), Value: []byte(each.value), Headers: padding,
				Timestamp: time.Date(2020, 1, 1, 0, 0, each.second, 0, time.UTC)})
		}
		r.must(client.ProduceSync(r.t.Context(), copies...).FirstErr())
	}
}

// keepOldRecords turns a topic's retention off, which would delete the records of 2020 once a minute.
func (r *reader) keepOldRecords(client *kgo.Client, topic string) {
	r.t.Helper()
	changed, err := kadm.NewClient(client).AlterTopicConfigs(r.t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, topic)
	r.must(err)
	r.must(changed[0].Err)
}

// timedPrograms has workflows whose signals race with timers, and a timer whose date has microseconds.
const timedPrograms = `
from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf
from statefun_kafka.workflow import Timeout, Workflow

app = sf.App("shop", backlog_order="arrival")

@dataclass
class Approval:
    by: str

@app.workflow(topic="refunds", signal_topics={"approvals": Approval})
async def refund(wf: Workflow, reason: str) -> None:
    try:
        with wf.timeout(wf.now() + timedelta(minutes=1)):
            wf.publish("results", (await wf.receive(Approval)).by)
    except Timeout:
        wf.publish("results", "nobody")

@app.workflow(topic="watches", signal_topics={"beats": Approval})
async def watch(wf: Workflow, reason: str) -> None:
    times = []
    for _ in range(5):
        await wf.first(wf.receive(Approval), wf.sleep(wf.now() + timedelta(minutes=1)))
        times.append(f"{wf.now():%M:%S}")
    wf.publish("results", ",".join(times))

@app.function(topic="trials")
async def trial(ctx: sf.Context, message: str) -> None:
    if ctx.caller:
        ctx.publish("results", f"{ctx.now():%S.%f}")
    else:
        ctx.send(trial, ctx.id, "ends", at=ctx.now() + timedelta(microseconds=123_456))
`

var backlogs = []struct {
	file, output string
	records      []oldRecord
	want         []string
}{
	{"examples/time-python/deadline.py", "results",
		[]oldRecord{{0, "orders", "a", "tea"}, {0, "orders", "b", "tea"}, {0, "orders", "c", "tea"}, {899, "payments", "a", "card"}, {901, "payments", "b", "card"}},
		[]string{"a=paid", "b=refund", "b=unpaid", "c=unpaid"}},
	{"examples/time-python/window.py", "counts",
		[]oldRecord{{0, "visits", "a", "x"}, {30, "visits", "a", "x"}, {60, "visits", "a", "x"}, {59, "visits", "a", "x"}, {119, "visits", "a", "x"}},
		[]string{`a={"start":"2020-01-01T00:00:00Z","visits":3}`, `a={"start":"2020-01-01T00:01:00Z","visits":2}`}},
	{"examples/time-python/debounce.py", "saved",
		[]oldRecord{{0, "edits", "a", "1"}, {29, "edits", "a", "2"}, {58, "edits", "a", "3"}, {89, "edits", "a", "4"}, {90, "edits", "a", "5"}},
		[]string{"a=3", "a=5"}},
	{"examples/time-python/join.py", "pairs",
		[]oldRecord{{0, "clicks", "a", "1"}, {599, "purchases", "a", "tea"}, {600, "purchases", "a", "milk"}, {9000, "purchases", "a", "rum"}, {9001, "clicks", "a", "2"}},
		[]string{`a={"click":"1","purchase":"tea"}`, `a={"click":"2","purchase":"rum"}`}},
	{"timed.py", "results",
		[]oldRecord{{0, "refunds", "a", "torn"}, {0, "refunds", "b", "torn"}, {59, "approvals", "a", `{"by":"ada"}`}, {60, "approvals", "b", `{"by":"ada"}`},
			{0, "trials", "c", "begins"}, {0, "watches", "d", "begins"}, {30, "beats", "d", `{"by":"ada"}`}, {200, "beats", "d", `{"by":"ada"}`}},
		[]string{"a=ada", "b=nobody", "c=00.123456", "d=00:30,01:30,02:30,03:20,04:20"}},
}

func TestResultsThatDependOnTimeAreRightInABacklog(t *testing.T) {
	t.Parallel()
	for _, c := range backlogs {
		t.Run(c.file, func(t *testing.T) {
			t.Parallel()
			r := newReader(t)
			r.activate()
			r.write("timed.py", timedPrograms)
			r.enter("bin/statefun-kafka broker")
			r.enter("statefun-kafka serve " + c.file + " --port=8000")
			r.enter("statefun-kafka module " + c.file + " --url http://127.0.0.1:8000/ --brokers kafka:9092 > module.yaml")
			r.enter("bin/statefun-kafka topics --module module.yaml --create --create-ingress --topic " + c.output)
			r.writeBacklog(c.records, c.output)
			r.enter("bin/statefun-kafka run --module module.yaml --state-dir /var/lib/statefun --worker-id worker-0")
			r.enter(fmt.Sprintf("bin/statefun-kafka tail --module module.yaml --topic %s --from-start --max %d", c.output, backlogCopies*len(c.want)))
			got := map[string]int{}
			for line := range strings.FieldsSeq(r.printed) {
				_, result, _ := strings.Cut(line, "-")
				got[result]++
			}
			if slices.ContainsFunc(c.want, func(result string) bool { return got[result] != backlogCopies }) {
				t.Errorf("the results are %v, want %d of each of %q", got, backlogCopies, c.want)
			}
		})
	}
}
