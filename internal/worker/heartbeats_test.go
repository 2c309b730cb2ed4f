package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestAnIdleWorkerOfTheConsumerProtocolIsUnreadyWhileTheBrokersAreAway(t *testing.T) {
	t.Parallel()
	l := newLab(t, setting{module: consumerGroup, change: func(c *Config) { c.SessionTimeout = 600 * time.Millisecond }}, echo)
	l.up()
	l.settled()
	l.network.cut()
	l.says("the group cannot be reached")
	l.until("readiness says so", func() bool { return strings.Contains(fmt.Sprint(l.worker.Ready()), "the brokers cannot be reached") })
	l.network.mu.Lock()
	l.network.gone = false
	l.network.mu.Unlock()
	l.says("the brokers answer again")
	l.until("it is ready", func() bool { return l.worker.Ready() == nil })
	l.put("in", 0, "K", "r0")
	l.expect("K", "1:r0")
	if n := l.said.count("the group cannot be reached"); n != 1 {
		t.Errorf("it was said %d times", n)
	}
}
