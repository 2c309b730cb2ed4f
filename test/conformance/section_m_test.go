package conformance

import (
	"os"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// sectionM is what an operator sees.
func sectionM() []Case {
	return []Case{
		{ID: "M1", Shows: "/metrics has every metric of metrics.md, once there is something to count", Alone: true, Run: everyMetricIsShown},
	}
}

// seldom are the metrics that only a fault, a long wait, a restore, a second worker, an HTTP service, a web client, a log-in, a schedule
// or a collector of traces brings; the tests of worker, outbox, httpout, httpin and traces show those.
var seldom = map[string]bool{
	"statefun_workflow_unexpected_failures_total": true, // needs a workflow
	"statefun_workflow_runs_total":                true, // needs a workflow
	"statefun_worker_skipped_records_total":       true, // needs a topic with several types
	"statefun_worker_throttled_seconds_total":     true, // needs a quota
	"statefun_worker_map_limits_total":            true, // needs a map
	"statefun_function_holding_seconds":           true, // needs a timer that waits for long
	"statefun_function_awaited_seconds":           true,
	"statefun_http_ingress_waiting_reads":         true,

	"statefun_worker_transactions_aborted_total": true, "statefun_standby_lag_rows": true,
	"statefun_outbox_failures_total": true, "statefun_outbox_refused_rows_total": true, "statefun_worker_truncated_logs_total": true,
	"statefun_canary_failures_total":          true,
	"statefun_endpoint_waiting_seconds_total": true, "statefun_source_waiting_seconds_total": true, "statefun_worker_waiting_seconds_total": true,
	"statefun_http_requests_total": true, "statefun_http_request_seconds": true, "statefun_step_attempts_total": true,
	"statefun_http_ingress_requests_total": true, "statefun_http_ingress_request_duration_seconds": true, "statefun_http_ingress_open_requests": true,
	"statefun_http_ingress_open_limit_requests": true, "statefun_restore_left_rows": true, "statefun_traces_spans_sent_total": true, "statefun_traces_spans_dropped_total": true,
	"statefun_login_fetches_total": true, "statefun_login_failing": true, "statefun_login_refusals_total": true,
	"statefun_schedule_ticks_total": true, "statefun_schedule_missed_total": true, "statefun_schedule_overdue_seconds": true,
}

// everyMetricIsShown runs a worker through what metrics with labels tell of: a function that answers and has a canary, one that fails, a dead
// letter, an invalid record, and another cluster, which is the same broker under another name.
func everyMetricIsShown(l *lab) {
	_, port, _ := strings.Cut(l.bench.address, ":")
	far := strings.NewReplacer("BROKER", "localhost:"+port)
	second := l.in() + "-far"
	if err := l.bench.createTopics(second); err != nil {
		l.Fatal(err)
	}
	l.answer("f", func(c call) reply {
		return result(message(l.fn("g"), c.Target.ID, "hello"), l.output("x", "done"), egressMessage("far", "out", recordType, record(l.out(), "far", "done")))
	})
	l.answer("g", func(call) reply { return broken() })
	canary := `canary: {urlPathTemplate: "` + l.url() + `?new", share: 100%}`
	l.start(application("brokers: 127.0.0.1:"+port), endpoint(l.fn("f"), l.url(), canary),
		endpoint(l.fn("g"), l.url(), threeAttempts...),
		ingress(l.ns+"/in", route{l.in(), []string{l.f()}}), egress("conformance/out"),
		far.Replace(egress("far/out")), far.Replace(ingress("far/in", route{second, []string{l.f()}})),
		"kind: statefun-kafka.v1/registry\nspec: {url: \"http://registry.invalid\"}\n") // nobody asks it
	l.produce(&kgo.Record{Topic: l.in(), Value: []byte("no key")}, &kgo.Record{Topic: second, Key: []byte("x"), Value: []byte("from afar")})
	l.send("x", "one")
	l.written(4)
	l.deadLetters(2)
	text, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		l.Fatal(err)
	}
	names := regexp.MustCompile("`(statefun_[a-z_]+)[`{]").FindAllStringSubmatch(string(text), -1)
	var missing []string
	l.Cleanup(func() {
		if len(missing) > 0 {
			l.Logf("not there: %v", missing)
		}
	})
	wait.Until(l, "the metrics", func() bool { // some are set once a second
		_, body := l.worker.Get("/metrics")
		missing = nil
		for _, found := range names {
			if !seldom[found[1]] && !strings.Contains(body, "\n"+found[1]) {
				missing = append(missing, found[1])
			}
		}
		return len(missing) == 0
	})
	if len(names) < 50 {
		l.Errorf("docs/reference/metrics.md has %d metrics", len(names))
	}
}
