package transfer_test

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The backup is taken while one call is under way and later records of its partition are finished.
// Producers then resend by the report of restore, and each record has to count once.
func TestRecordsThatAreResentAfterARestoreCountOnce(t *testing.T) {
	virtual.Test(t, testRecordsThatAreResentAfterARestoreCountOnce)
}

func testRecordsThatAreResentAfterARestoreCountOnce(t *testing.T) {
	f := newFlock(t)
	var held atomic.Int32
	lost := make(chan struct{})
	invoke := f.invoke
	f.invoke = func(ctx context.Context, request []byte) ([]byte, error) {
		if bytes.Contains(request, []byte("slow")) {
			held.Add(1)
			<-lost
		}
		return invoke(ctx, request)
	}
	producer, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var sent []*kgo.Record
	send := func(id string) {
		r := &kgo.Record{Topic: "in", Key: []byte(id), Value: stringValue(f.tell(id, "note"))}
		if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		sent = append(sent, r)
	}
	quick := func(address string) bool { return !strings.Contains(address, "slow") }

	stop := f.start(1)
	send("a")
	f.await(quick)
	send("slow-1")
	wait.Until(t, "the first slow call", func() bool { return held.Load() == 1 })
	send("b")
	send("c")
	f.await(quick)
	send("slow-2")
	wait.Until(t, "the second slow call", func() bool { return held.Load() == 2 })
	send("d")
	f.await(quick)
	path, _ := f.backup(1)
	heard := f.heard()
	close(lost)
	stop()
	f.loseCluster()
	f.earlier = heard // What the worker did after the backup is lost with the cluster.

	out, _ := clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", f.module(3), "--dry-run", path})
	clitest.Has(t, out, "read up to offsets 1 0 0 0 0 0", "do not send their records again:\n  partition 0: 2-3 5\n")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", f.module(3), "--output", "json", path})
	var report rescale.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatal(err)
	}
	for _, r := range sent {
		finished := slices.ContainsFunc(report.Finished["in"], func(done rescale.OffsetRange) bool {
			return done.Partition == r.Partition && done.From <= r.Offset && r.Offset <= done.To
		})
		if r.Offset >= report.Begun["in"][r.Partition] && !finished {
			f.produce(f.client, &kgo.Record{Topic: "in", Key: r.Key, Value: r.Value})
		}
	}
	// A doubled record would come before these.
	f.sendAll([]string{"a", "b", "c", "d", "slow-1", "slow-2"}, "note")
	stop = f.start(3)
	f.await(func(string) bool { return true })
	stop()
	f.check()
}

func TestRestoreWarnsOnlyOfIngressesThatHadReadDifferentRecords(t *testing.T) {
	for name, lags := range map[string]bool{"one ingress lags": true, "both have read all": false} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { restoreTwoIngresses(t, lags) })
		})
	}
}

func restoreTwoIngresses(t *testing.T, lags bool) {
	f := newFlock(t)
	f.text += `---
kind: io.statefun.kafka.v1/ingress
spec:
  id: t/second
  address: BROKER
  consumerGroupId: app
  startupPosition: {type: earliest}
  topics: [{topic: in, valueType: io.statefun.types/string, targets: [t/g]}]
`
	lost, invoke, outputs := make(chan struct{}), f.invoke, 2
	if lags {
		outputs = 1
		f.invoke = func(ctx context.Context, request []byte) ([]byte, error) {
			if bytes.Contains(request, []byte("\x12\x01g")) { // the name in the called address
				<-lost
			}
			return invoke(ctx, request)
		}
	}
	stop := f.start(1)
	f.send("a", "note")
	wait.Until(t, "the output", func() bool { return len(f.heard()) == outputs })
	path, _ := f.backup(1)
	close(lost)
	stop()
	f.loseCluster()
	for _, format := range []string{"text", "json"} {
		out, log := clitest.Run(t, clitest.ExitOK, []string{"restore", "--module", f.module(1), "--dry-run", "--output", format, path})
		if strings.Contains(log, "the other ingresses count those records twice") != lags || format == "json" && !json.Valid([]byte(out)) {
			t.Errorf("it prints %s and logs %s", out, log)
		}
	}
}
