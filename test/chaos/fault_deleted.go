package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// kindDeleted is the fault that falls when the load is done: the unread messages of a deleted mailbox would be lost for good.
const kindDeleted = "topics-deleted"

// topicsDeleted deletes the changelog, the mailbox or both under running workers, whose disks stay. More input comes, and the workers are
// restarted, as a supervisor would. They must keep their folders, from which the application then goes on.
func topicsDeleted(h *hazard) {
	r := h.run
	changelog, mailbox := r.topic("changelog"), r.topic("mailbox")
	topics := [][]string{{changelog}, {changelog}, {mailbox}, {changelog, mailbox}}[h.random.IntN(4)]
	defer r.cluster.disturb()()
	h.note("%v", topics)
	if !h.insist("delete the topics", func() error { return h.deleteTopics(topics...) }) {
		return
	}
	r.askAll(h.ctx)
	h.pause(2*time.Second, 5*time.Second)
	r.fleet.stopAll()
	h.withAll(func(f *fleet, _ []*slot) {
		var kept []*slot
		args := []string{"recover", "--partitions", fmt.Sprint(partitions)}
		for _, s := range f.slots {
			if _, err := os.Stat(s.folder); err == nil {
				kept, args = append(kept, s), append(args, "--state-dir", s.folder)
			}
		}
		if h.startIsRefused(kept[0], topics) && h.insist("recover", func() error { return h.command(args...) }) {
			r.generation = "-g2"
		}
		for _, s := range kept {
			f.start(s)
		}
		for _, s := range kept {
			f.awaitReady(h.ctx, s)
		}
	})
}

// startIsRefused starts a worker while own topics are deleted. It must name the way back, and must not create the topics.
func (h *hazard) startIsRefused(s *slot, topics []string) bool {
	f := h.run.fleet
	f.start(s)
	w := s.worker
	if w == nil {
		return false
	}
	wait.Eventually(h.ctx, func() bool { return w.Ended() || w.Ready() })
	refused := w.Ended() && w.Find("statefun-kafka recover") != ""
	w.kill()
	if !refused {
		h.run.violate("last-copy", "%s does not refuse to start without %v, or does not name the way back; its log is %s", s.name, topics, w.Log)
	}
	listed, err := h.run.cluster.admin.ListTopics(h.ctx, topics...)
	h.run.check(err)
	for _, t := range listed {
		if !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			h.run.violate("last-copy", "a worker has created the deleted topic %s again", t.Topic)
		}
	}
	return refused
}
