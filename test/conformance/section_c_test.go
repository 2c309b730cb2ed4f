package conformance

import (
	"fmt"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func sectionC() []Case {
	return []Case{
		{ID: "C1", Shows: "an output record goes through the egress that it names, with its bytes unchanged", Run: egressIsWritten},
		{ID: "C2", Shows: "an answer writes to an egress that the module does not have", Differs: refusal, Endpoint: deadLetterPolicy, Run: unknownEgress},
		{ID: "C3", Shows: "an answer sends a message to a function that no endpoint serves", Differs: refusal, Endpoint: deadLetterPolicy, Run: unknownTarget},
		{
			ID: "C4", Shows: "an answer has a message, a delayed message, an output record and an invalid state change",
			Differs:  refusal + ", without any effect. StateFun may already have written the record",
			Endpoint: deadLetterPolicy, Run: refusedAsAWhole,
		},
		{ID: "C5", Shows: "a message with a delay of 1 ms arrives", Run: shortDelay},
		{ID: "C6", Shows: "a delayed message with a cancellation token arrives", Run: delayWithToken},
		{ID: "C7", Shows: "a cancellation removes the message of its token; its target, argument and delay are ignored", Run: cancellation},
		{ID: "C8", Shows: "an answer has a cancellation without a token", Differs: refusal, Endpoint: deadLetterPolicy, Run: cancellationWithoutToken},
		{ID: "C9", Shows: "cancelling a token that was never used, or whose message has arrived or was cancelled, does nothing", Run: cancelNothing},
		{ID: "C10", Shows: "an answer uses a token that a waiting message already has", Differs: refusal, Endpoint: deadLetterPolicy, Run: tokenInUse},
		{ID: "C11", Shows: "one answer sends with a token, cancels it and sends with it again: the second message stays", Run: tokenTwiceInOneAnswer},
		{ID: "C12", Shows: "two functions with the same id use one token. They share their tokens, so it is in use", Differs: refusal, Endpoint: deadLetterPolicy, Run: tokenOfTwoFunctions},
		{ID: "C13", Shows: "cancelling a token does not affect the same token of another id", Run: tokenOfAnotherID},
		{ID: "C14", Shows: "a token is free again when its message has arrived", Run: tokenUsedAgain},
		{ID: "C15", Shows: "two messages are due in the same millisecond and one is cancelled: the other one arrives", Run: cancelOneOfTwo},
		{ID: "C16", Shows: "a delayed message with a delay of 0 arrives after messages that were sent at once", Run: noDelay},
		{ID: "C17", Shows: "an answer has a message with a negative delay", Differs: refusal, Endpoint: deadLetterPolicy, Run: negativeDelay},
		{ID: "C18", Shows: "a delayed message that was due while no worker ran arrives after the restart, once", Alone: true, Run: overdueAfterRestart},
		{ID: "C19", Shows: "a delayed message has its sender as caller", Run: callerOfDelayed},
		{
			ID: "C20", Shows: "an answer sends a delayed message to a function that no endpoint serves",
			Differs:  "the answer that sends the message is rejected. StateFun fails the job when the message is due",
			Endpoint: deadLetterPolicy, Run: delayedToUnknown,
		},
		{
			ID: "C21", Shows: "a later answer cancels a message by its token",
			Differs: "the message does not arrive. StateFun 3.1 delivers it, a bug that 3.2 fixed", Run: cancelledLater,
		},
	}
}

func egressIsWritten(l *lab) {
	l.answer("f", func(call) reply { return result(l.output("key", "\x00\xffbytes")) })
	l.send("x", "one")
	r := l.written(1)[0]
	equal(l, "key", string(r.Key), "key")
	equal(l, "value", string(r.Value), "\x00\xffbytes")
}

func unknownEgress(l *lab) {
	refusedWith(l, l.ns+"/nowhere", nothingFirst,
		result(l.output("bad", "effect"), egressMessage(l.ns, "nowhere", recordType, record(l.out(), "bad", "effect"))))
}

func unknownTarget(l *lab) {
	refusedWith(l, "no endpoint of the module serves this function", nothingFirst,
		result(l.output("bad", "effect"), message("nobody/home", "x", "hello")))
}

func refusedAsAWhole(l *lab) {
	refusedWith(l, `state "D" of `+l.f()+" is not registered", countFirst,
		result(message(l.fn("g"), "bad", "A"), delayed(1, "", l.fn("g"), "bad", "B"), l.output("bad", "C"), set("count", "x"), set("D", "x")))
	l.answer("f", func(call) reply {
		return result(message(l.fn("g"), "bad", "last"), delayed(50, "", l.fn("g"), "bad", "very last"))
	})
	l.send("bad", "again")
	equal(l, "messages", fired(l, "very last"), "last very last")
	for _, c := range l.called(1) {
		if s := c.state("count"); s != nil && s.Value != nil {
			l.Errorf("the refused answer has written %q", s.Value.Bytes)
		}
	}
}

func shortDelay(l *lab) {
	l.answer("f", func(call) reply { return result(delayed(1, "", l.fn("g"), "x", "later")) })
	l.send("x", "one")
	equal(l, "message", l.calledFor("g", 1)[0].arguments(), "later")
}

func delayWithToken(l *lab) {
	l.answer("f", func(call) reply { return result(delayed(200, l.ns, l.fn("g"), "x", "later")) })
	l.send("x", "one")
	sent := l.calledFor("f", 1)[0].at
	got := l.calledFor("g", 1)[0]
	equal(l, "message", got.arguments(), "later")
	if waited := got.at.Sub(sent); waited < 200*time.Millisecond {
		l.Errorf("it was sent after %v", waited)
	}
}

// A token belongs to an id, whatever the function, and the cases share an application and ids: so each case's token is
// its namespace.

// obeying makes f do for each input what the case says of it; inputs that are not among them do nothing.
func obeying(l *lab, orders map[string][]string) {
	l.answer("f", func(c call) reply {
		var all []string
		for _, i := range c.Invocations {
			all = append(all, orders[i.Argument.Bytes]...)
			all = append(all, l.output(c.Target.ID, i.Argument.Bytes))
		}
		return result(all...)
	})
}

// fired waits for the last of the messages that g is to get, and returns all, blanks between them.
func fired(l *lab, last string) string {
	l.Helper()
	var all []string
	wait.Until(l, last+" to arrive", func() bool {
		all = nil
		for _, c := range l.all() {
			if c.function == "g" {
				all = append(all, c.arguments())
			}
		}
		return strings.Contains(" "+strings.Join(all, " ")+" ", " "+last+" ")
	})
	return strings.Join(all, " ")
}

func cancellation(l *lab) {
	cancelLater(l, 200, func(token string) string {
		return fmt.Sprintf("delayed_invocations { is_cancellation_request: true cancellation_token: %q delay_in_ms: -7 %s %s }",
			token, target("nobody/home", "y"), argument(valueType, "x"))
	})
}

// cancelLater sends three delayed messages, and cancels two of them when that is committed. The one that stays is due so many milliseconds
// after the first. A busy machine can be too late for the first, but not for the distant one, whose token must be free afterwards.
func cancelLater(l *lab, keptLater int64, cancel func(token string) string) {
	const soon, distant = 1500, 3_600_000
	obeying(l, map[string][]string{
		"send": {
			delayed(soon, l.ns, l.fn("g"), "x", "cancelled"), delayed(soon+keptLater, l.ns+"-kept", l.fn("g"), "x", "kept"),
			delayed(distant, l.ns+"-distant", l.fn("g"), "x", "distant"),
		},
		"cancel": {cancel(l.ns), cancel(l.ns + "-distant")},
		"again":  {delayed(1, l.ns+"-distant", l.fn("g"), "x", "end")},
	})
	sent := time.Now()
	tell(l, "x", "send", "cancel")
	inTime := time.Since(sent).Milliseconds() < soon-1
	fired(l, "kept")
	equal(l, "outputs", tell(l, "x", "again"), "send | cancel | again")
	arrived := fired(l, "end")
	if !inTime {
		arrived = strings.Replace(arrived, "cancelled ", "", 1)
	}
	equal(l, "arrived", arrived, "kept end")
}

func cancellationWithoutToken(l *lab) {
	refusedWith(l, "token", nothingFirst, result(l.output("bad", "effect"), cancel("")))
}

func cancelNothing(l *lab) {
	obeying(l, map[string][]string{
		"never used": {cancel("never")},
		"send":       {delayed(1, "fired", l.fn("g"), "x", "first"), delayed(60_000, "gone", l.fn("g"), "x", "gone"), cancel("gone")},
		"cancel":     {cancel("fired"), cancel("gone"), delayed(1, "", l.fn("g"), "x", "second")},
	})
	l.send("x", "never used", "send")
	fired(l, "first")
	l.send("x", "cancel")
	equal(l, "arrived", fired(l, "second"), "first second")
	equal(l, "outputs", len(l.written(3)), 3)
}

func tokenInUse(l *lab) {
	l.answer("g", func(call) reply { return done() })
	l.answer("f", func(call) reply {
		return result(delayed(600_000, l.ns, l.fn("g"), "x", "first"), l.output("before", "sent"))
	})
	l.send("bad", "one")
	l.written(1)
	refusedWith(l, `cancellation token "`+l.ns+`" is in use`, nothingFirst,
		result(l.output("bad", "effect"), delayed(1, l.ns, l.fn("g"), "x", "second")))
}

func tokenTwiceInOneAnswer(l *lab) {
	obeying(l, map[string][]string{"go": {
		delayed(100, l.ns, l.fn("g"), "x", "first"), cancel(l.ns), delayed(200, l.ns, l.fn("g"), "x", "second"), delayed(300, "", l.fn("g"), "x", "end"),
	}})
	l.send("x", "go")
	equal(l, "arrived", fired(l, "end"), "second end")
}

func tokenOfTwoFunctions(l *lab) {
	l.answer("f", func(c call) reply {
		return result(delayed(600_000, l.ns, l.fn("h"), "x", "first"), message(l.fn("g"), c.Target.ID, "now you"))
	})
	l.answer("g", func(c call) reply {
		return result(delayed(1, l.ns, l.fn("h"), "x", "second"), l.output(c.Target.ID, "effect"))
	})
	l.send("1", "go")
	letter := l.deadLetters(1)[0]
	l.says(header(letter, "statefun.dead-letter/detail"), `cancellation token "`+l.ns+`" is in use`)
	equal(l, "address", header(letter, "statefun.dead-letter/address"), l.fn("g")+"/1")
	equal(l, "outputs", len(l.written(0)), 0)
}

func tokenOfAnotherID(l *lab) {
	obeying(l, map[string][]string{"send": {delayed(500, l.ns, l.fn("g"), "x", "kept")}, "cancel": {cancel(l.ns)}})
	l.send("1", "send")
	l.written(1)
	l.send("2", "cancel")
	l.written(2)
	equal(l, "arrived", fired(l, "kept"), "kept")
}

func tokenUsedAgain(l *lab) {
	obeying(l, map[string][]string{
		"send": {delayed(1, l.ns, l.fn("g"), "x", "first")}, "again": {delayed(1, l.ns, l.fn("g"), "x", "second")},
	})
	l.send("x", "send")
	fired(l, "first")
	l.send("x", "again")
	equal(l, "arrived", fired(l, "second"), "first second")
}

func cancelOneOfTwo(l *lab) { cancelLater(l, 0, cancel) }

func noDelay(l *lab) {
	obeying(l, map[string][]string{"go": {delayed(0, "", l.fn("g"), "x", "later"), message(l.fn("g"), "x", "at-once")}})
	l.send("x", "go")
	equal(l, "arrived", fired(l, "later"), "at-once later")
}

func negativeDelay(l *lab) {
	refusedWith(l, "delay", nothingFirst, result(l.output("bad", "effect"), delayed(-1, "", l.fn("g"), "x", "never")))
}

func overdueAfterRestart(l *lab) {
	obeying(l, map[string][]string{"send": {delayed(2000, "", l.fn("g"), "x", "due"), delayed(4500, "", l.fn("g"), "x", "end")}})
	g := newGate() // if the kill is late, the first worker gets no answer for the message, which stays due
	l.Cleanup(g.release)
	l.answer("g", func(c call) reply {
		g.pass(c)
		return result(l.output("arrived", c.arguments()))
	})
	l.start()
	l.send("x", "send")
	sent := l.written(1)[0].Timestamp
	l.worker.Kill()
	g.release()
	atLeast(time.Until(sent.Add(2500 * time.Millisecond)))
	if err := l.worker.start(); err != nil {
		l.Fatal(err)
	}
	arrived := func() string { return strings.ReplaceAll(keyed(l.written(0), "arrived"), " | ", " ") }
	wait.Until(l, "the last message", func() bool { return strings.Contains(arrived(), "end") })
	equal(l, "arrived", arrived(), "due end")
}

func callerOfDelayed(l *lab) {
	l.answer("f", func(call) reply { return result(delayed(1, "", l.fn("g"), "other", "later")) })
	l.send("x", "one")
	equal(l, "caller", *l.calledFor("g", 1)[0].Invocations[0].Caller, address{l.ns, "f", "x"})
}

func delayedToUnknown(l *lab) {
	refusedWith(l, "delayed message to nobody/home/x: no endpoint of the module serves this function", nothingFirst,
		result(l.output("bad", "effect"), delayed(60_000, "", "nobody/home", "x", "hello")))
}

func cancelledLater(l *lab) { cancelLater(l, 200, cancel) }
