package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	kafkacluster "github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// topicsLost kills all workers, makes a backup, and loses everything that the application has of its own: topics, group and disks. It
// goes on from the backup. Ingress and egress topics are left, and nothing was processed behind the backup, so that each effect must
// still happen exactly once.
func topicsLost(h *hazard) { h.withAll(h.loseTopics) }

func (h *hazard) loseTopics(f *fleet, ran []*slot) {
	for _, s := range ran {
		f.kill(s)
		f.retire(s)
	}
	file := filepath.Join(h.run.dir, fmt.Sprintf("%d.backup.gz", h.run.processes.Add(1)))
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"end the transactions", h.endTransactions},
		{"backup", func() error { return h.command("backup", file) }},
		{"delete the group", h.deleteGroup},
		{"delete the topics", func() error { return h.deleteTopics(h.run.topic("changelog"), h.run.topic("mailbox")) }},
		{"restore", func() error { return h.command("restore", file) }},
	} {
		if !h.insist(step.name, step.do) {
			return
		}
	}
	for _, s := range f.slots { // also the disks of workers that had ended before
		h.run.check(os.RemoveAll(s.folder))
	}
	for _, s := range ran {
		f.start(s)
	}
}

// insist repeats a step until it succeeds: a broker may be away for a while. It tells whether it did.
func (h *hazard) insist(name string, do func() error) bool {
	for began := time.Now(); ; {
		err := do()
		if err == nil {
			h.note("%s took %v", name, time.Since(began).Round(time.Millisecond))
			return true
		}
		h.note("%s: %v", name, err)
		if time.Since(began) > hangLimit && !h.run.cluster.disturbed(began) {
			h.run.violate("restore", "%s did not succeed within %v: %v", name, hangLimit, err)
			return false
		}
		if !process.Pause(h.ctx, 200*time.Millisecond) {
			return false
		}
	}
}

// endTransactions makes sure that no transaction of a killed worker is committed behind the backup.
func (h *hazard) endTransactions() error {
	settings, err := kafka.NewSettings(h.run.cluster.addrs(), nil)
	if err != nil {
		return err
	}
	client, err := settings.Open()
	if err != nil {
		return err
	}
	defer client.Close()
	finisher := transaction.NewFinisher(kafkacluster.New(client), settings, h.run.id, slog.New(slog.DiscardHandler))
	listed, err := h.run.cluster.admin.ListTransactions(h.ctx, nil, nil)
	if err != nil {
		return err
	}
	for id := range listed {
		if !strings.HasPrefix(id, h.run.id+"-") {
			continue
		}
		ctx, cancel := context.WithTimeout(h.ctx, wait.Patience)
		err = errors.Join(err, finisher.Fence(ctx, id, transaction.Scope{}))
		cancel()
	}
	return err
}

// deleteGroup succeeds once the sessions of the killed workers are over.
func (h *hazard) deleteGroup() error {
	answer, err := h.run.cluster.admin.DeleteGroup(h.ctx, h.run.id)
	err = errors.Join(err, answer.Err)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil
	}
	return err
}

func (h *hazard) deleteTopics(names ...string) error {
	if _, err := h.run.cluster.admin.DeleteTopics(h.ctx, names...); err != nil {
		return err
	}
	left, err := h.run.cluster.admin.ListTopics(h.ctx, names...)
	if err != nil {
		return err
	}
	for _, t := range left {
		if !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("topic %s is still there: %w", t.Topic, t.Err)
		}
	}
	return nil
}

// command runs a command of the worker's program on the application. Embedded programs have no module that it could read.
func (h *hazard) command(args ...string) error {
	args = append(args, "--application-id", h.run.id, "--brokers", strings.Join(h.run.cluster.addrs(), ","))
	if !h.run.plan.embedded() {
		args = append(args, "--module", h.run.fleet.module)
	}
	out, err := exec.CommandContext(h.ctx, h.run.command, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	h.note("%s", out)
	return nil
}
