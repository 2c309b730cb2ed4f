package main

import (
	"os/exec"
	"sync/atomic"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// child is a process of a run, mostly a worker.
type child struct {
	*process.Worker
	told  atomic.Bool // its end is ours
	peers *peerWay    // of a worker
	web   atomic.Pointer[string]
}

// launch starts a program; change adapts the command before it starts.
func launch(name, log, path string, args []string, change func(*exec.Cmd)) (*child, error) {
	cmd := exec.Command(path, args...)
	if change != nil {
		change(cmd)
	}
	w, err := process.StartWorker(name, log, cmd)
	if err != nil {
		return nil, err
	}
	return &child{Worker: w}, nil
}

// webAddr is where a worker listens for web clients; empty as long as its log does not say it.
func (c *child) webAddr() string {
	if known := c.web.Load(); known != nil {
		return *known
	}
	addr := process.Attribute(c.Find("web clients can send requests"), "listen")
	if addr != "" {
		c.web.Store(&addr)
	}
	return addr
}

func (c *child) signal(sig syscall.Signal) { _ = c.Signal(sig) }

// kill ends the process with -9 and waits until it is gone.
func (c *child) kill() {
	c.told.Store(true)
	c.Kill()
}
