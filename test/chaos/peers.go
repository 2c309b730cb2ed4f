package main

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// peerWay is how other workers reach the admin address of one process, by which they notice its end.
type peerWay struct {
	*proxy.Proxy
	admin   string       // where the process listens
	refused atomic.Bool  // connections were, while the process lived
	ended   atomic.Int64 // when the process had, Unix time in nanoseconds; 0: it runs
}

func newPeerWay() (*peerWay, error) {
	var addrs [2]string
	for i := range addrs {
		port, err := realkafka.FreePort()
		if err != nil {
			return nil, err
		}
		addrs[i] = fmt.Sprintf("127.0.0.1:%d", port)
	}
	p, err := proxy.ListenAsHost(addrs[0], addrs[1])
	if err != nil {
		return nil, err
	}
	return &peerWay{Proxy: p, admin: addrs[1]}, nil
}

// follow closes the way when the process has ended.
func (w *peerWay) follow(c *child) {
	<-c.Done()
	w.ended.Store(time.Now().UnixNano())
	w.Close()
}

// livedAt reports whether the process ran at a time.
func (w *peerWay) livedAt(at time.Time) bool {
	ended := w.ended.Load()
	return ended == 0 || at.UnixNano() < ended
}

// hadFailedAt reports whether the worker had closed its state folder after a failure of the disk. It
// closes its admin address next, while its process can go on for another second.
func (c *child) hadFailedAt(at time.Time) bool {
	closed, err := time.Parse(time.RFC3339Nano, process.Attribute(c.Find("close the state folder"), "time"))
	return err == nil && closed.Before(at)
}

// removals counts the processes that other workers have removed from the group, and those of them that lived.
func (f *fleet) removals() (all, alive int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ways := map[string]*child{}
	for _, c := range f.launched {
		ways["http://"+c.peers.Addr()] = c
	}
	for _, by := range f.launched {
		log, err := os.ReadFile(by.Log)
		if err != nil {
			return all, alive, fmt.Errorf("look for removed workers: %w", err)
		}
		for line := range strings.Lines(string(log)) {
			if !strings.Contains(line, "removed a worker from the group") {
				continue
			}
			all++
			c := ways[process.Attribute(line, "admin")]
			at, err := time.Parse(time.RFC3339Nano, process.Attribute(line, "time"))
			if c == nil || err != nil {
				return all, alive, fmt.Errorf("a worker was removed that the run does not know: %s", line)
			}
			if !c.peers.livedAt(at) || c.hadFailedAt(at) {
				continue
			}
			alive++
			if !c.peers.refused.Load() {
				f.run.violate("removed", "the process with the log %s lived, refused no connection, and was removed from the group: %s", c.Log, line)
			}
		}
	}
	return all, alive, nil
}
