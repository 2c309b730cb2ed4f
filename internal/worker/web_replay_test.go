package worker

import (
	"context"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAWebClientGetsTheAnswerToItsReplayedMessage(t *testing.T) {
	virtual.Test(t, testAWebClientGetsTheAnswerToItsReplayedMessage)
}

func testAWebClientGetsTheAnswerToItsReplayedMessage(t *testing.T) {
	failing := func(context.Context, *callOf, *reply) error { return errFlaky }
	l := newLab(t, setting{module: strings.NewReplacer(givingUp...).Replace(webModule)}, failing)
	l.up()
	pay := func() <-chan answered {
		return l.asks("POST", "/test/f/a", `"x"`, "Idempotency-Key", "17", "Prefer", "wait=2")
	}
	l.gets(pay(), 502, "not retried")
	g := newGate("a")
	l.become(g.behind(replying))
	if err := l.replay(l.letter().LetterPosition); err != nil {
		t.Fatal(err)
	}
	l.until("the function is called", func() bool { return g.held() == 1 })
	l.gets(pay(), 202, "")
	g.open()
	l.gets(pay(), 200, `1:"x"`)
	l.expect("a", `1:"x"`)
}
