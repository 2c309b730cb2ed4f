package transfer_test

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A rescale writes the rows of the ingress topics behind the states, so they outlast a deletion.
func TestNoCommandTakesTheRestOfAChangelogForTheState(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		f.round(2)
		f.prints(clitest.ExitOK, "rescale", "--partitions", "4")
		f.round(4)
		below := kadm.Offsets{}
		below.AddOffset("app-changelog-g2", 1, 2, -1)
		if _, err := kadm.NewClient(f.client).DeleteRecords(t.Context(), below); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "saved")
		for _, args := range [][]string{{"backup", path}, {"state", "export", path}, {"rescale", "--partitions", "2"}} {
			clitest.Has(t, f.prints(clitest.ExitFailure, args...), "partition 1 lacks the application's first rows")
		}
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover"), "no folder has partition 1")
		f.prints(clitest.ExitOK, "recover", "--state-dir", f.disks)
		f.round(4)
		f.check()
	})
}

// compactableFlock is an application that has run, on a cluster that compacts when it is told to.
func compactableFlock(t *testing.T) (*flock, *kfake.Cluster) {
	cluster := kfake.MustCluster(kfake.ListenFn(memnet.Listen), kfake.NumBrokers(1), kfake.SeedTopics(6, "in"), kfake.SeedTopics(3, "out"))
	t.Cleanup(cluster.Close)
	broker.WantNoMetrics(cluster)
	f := newFlockAt(t, cluster.ListenAddrs()[0])
	f.round(4)
	return f, cluster
}

func TestABackupThatMayHaveMissedDeletionsIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f, cluster := compactableFlock(t)
		kadm.NewClient(f.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "delete.retention.ms", Value: new("0")}}, "app-changelog")
		var looks atomic.Int32
		cluster.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
			if looks.Add(1) == 2 { // at the end of the read
				cluster.SleepControl(cluster.Compact)
			}
			return nil, nil, false
		})
		path := filepath.Join(t.TempDir(), "saved")
		clitest.Has(t, f.prints(clitest.ExitFailure, "backup", path), "may have missed deletions", "delete.retention.ms")
		f.prints(clitest.ExitOK, "backup", path)
	})
}

func TestRecoverDoesNotJoinAFolderWithACompactedRest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f, cluster := compactableFlock(t)
		old := f.copyDisk()
		f.round(4)
		f.round(4)
		cluster.Compact()
		below := kadm.Offsets{}
		below.AddOffset("app-changelog", 1, 3, -1)
		kadm.NewClient(f.client).DeleteRecords(t.Context(), below)
		clitest.Has(t, f.prints(clitest.ExitFailure, "recover", "--state-dir", old), "partition 1", "may come back")
		f.prints(clitest.ExitOK, "recover", "--state-dir", old, "--state-dir", f.disks)
	})
}

func TestAnImportDoesNotMakeALostChangelogWhole(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		f.round(4)
		path := filepath.Join(t.TempDir(), "states.jsonl")
		f.prints(clitest.ExitOK, "state", "export", path)
		admin := kadm.NewClient(f.client)
		ends, _ := admin.ListEndOffsets(t.Context(), "app-changelog")
		admin.DeleteRecords(t.Context(), ends.Offsets())
		f.prints(clitest.ExitOK, "state", "import", path)
		clitest.Has(t, f.prints(clitest.ExitFailure, "backup", path+".gz"), "lacks the application's first rows")
	})
}
