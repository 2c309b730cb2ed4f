package transfer_test

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// flockOnRedpanda is an application that has not run yet, behind the emulation of Redpanda.
func flockOnRedpanda(t *testing.T) (*flock, *proxy.Redpanda) {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, KafkaVersion: "3.9", Topics: []broker.Topic{{Name: "in", Partitions: 6}, {Name: "out", Partitions: 3}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	redpanda := proxy.ListenRedpanda(t, b.Addr(), func(f *proxy.Filter) { f.InMemory = true })
	return newFlockAt(t, redpanda.Addr()), redpanda
}

func (f *flock) importFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	c := f.config(2)
	_, err = statefile.Import(f.t.Context(), statefile.Config{Module: f.inProcess(2), Reading: c.Reading, Producing: c.Producing, WorkDir: c.WorkDir}, file, false)
	return err
}

func (f *flock) restoreFile(path string, n int) error {
	file, err := openBackup(path)
	if err != nil {
		return err
	}
	defer file.Close()
	c := f.config(int32(n))
	c.Module = f.inProcess(n)
	_, err = rescale.Restore(f.t.Context(), c, file, false)
	return err
}

// In round n, the n-th request of each command finds its transaction aborted. The command has to fail, and to succeed when it is run again.
func TestOnRedpandaNoCommandCommitsAPartOfAnAbortedTransaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		source, ids := filledFlock(t)
		backup, _ := source.backup(2)
		imported := writeStates(t, 7, append(ids[:10], "new")...)
		if err := source.importFile(imported); err != nil {
			t.Fatal(err)
		}
		want, met := states(t, source.module(2)), map[string]bool{}
		for n, aborted := 1, true; aborted; n++ {
			f, redpanda := flockOnRedpanda(t)
			aborted = false
			run := func(name string, command func() error) {
				redpanda.AbortBefore(n)
				err := command()
				if request := redpanda.AbortedBefore(); request != "" {
					if err == nil || request == "AddOffsetsToTxn" && !errors.Is(err, transaction.ErrAborted) { // no broker refuses anything after that one
						t.Fatalf("%s after an abort before its request %d, %s: %v", name, n, request, err)
					}
					aborted, met[request], err = true, true, command()
				}
				if err != nil {
					t.Fatalf("%s in round %d: %v", name, n, err)
				}
			}
			run("restore", func() error { return f.restoreFile(backup, 2) })
			run("import", func() error { return f.importFile(imported) })
			run("rescale", func() error {
				_, err := rescale.Run(t.Context(), f.config(3))
				return err
			})
			if got := states(t, f.module(3)); !slices.Equal(got, want) {
				t.Fatalf("after round %d the states are %v, want %v", n, got, want)
			}
			f.client.Close()
		}
		if !met["Produce"] || !met["EndTxn"] {
			t.Errorf("aborts came only before %v", met)
		}
	})
}
