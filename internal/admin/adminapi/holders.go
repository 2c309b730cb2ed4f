package adminapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// This file joins the addresses that are stuck on one worker with what waits for them on any worker.

// holderTroubles names one address of each function for which something waits. It also returns the
// hindrances without the waits that these addresses explain.
func (f *findings) holderTroubles() (list []Trouble, unexplained []control.Hindrance) {
	holders, unexplained := slices.Clone(f.holdups.Holders), slices.Clone(f.hindrances)
	slices.SortFunc(holders, compareHolders)
	for i := range holders {
		h := &holders[i]
		waits := slices.DeleteFunc(slices.Clone(f.holdups.Waits), func(w control.Wait) bool { return !slices.Contains(w.Awaits, h.AwaitedAs) })
		if len(waits) == 0 || i > 0 && holders[i-1].Function == h.Function {
			continue
		}
		list = append(list, f.holderTrouble(h, waits))
		unexplained = slices.DeleteFunc(unexplained, func(other control.Hindrance) bool { return slices.Contains(other.Awaits, h.AwaitedAs) })
	}
	return list, unexplained
}

// compareHolders sorts by function, and then puts the address first that most needs an operator.
func compareHolders(a, b control.Holder) int {
	rank := func(h *control.Holder) int {
		if h.IsStuck() {
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(a.Function, b.Function), rank(&a)-rank(&b), a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID))
}

func (f *findings) holderTrouble(h *control.Holder, waits []control.Wait) Trouble {
	address := h.Function + "/" + h.ID
	first := slices.MinFunc(waits, func(a, b control.Wait) int { return a.Since.Compare(b.Since) })
	t := Trouble{
		Kind: TroubleTimersWait, What: wording.AddressWord(address) + " holds " + heldText(waits),
		Function: h.Function, Address: address, Since: &first.Since,
	}
	if h.Since.After(first.Since) {
		t.Since = &h.Since
	}
	var command string
	t.Why, t.Advice, command = f.causeAndRemedy(h)
	if i := slices.IndexFunc(waits, func(w control.Wait) bool { return w.TimesOut != "" }); i >= 0 {
		t.Advice += fmt.Sprintf(". If the timers of %s need not wait for %s, name it in their %s", waits[i].Function, h.Function, waits[i].TimesOut)
	}
	t.Advice += ". " + command // It comes last, because a full stop behind it would be pasted as a part of the id.
	return t
}

// heldText says what waits, as in "records and timers of shop/order, and expiry of shop/cart".
func heldText(waits []control.Wait) string {
	var functions, phrases []string
	for _, w := range waits {
		functions = append(functions, w.Function)
	}
	slices.Sort(functions)
	for _, fn := range slices.Compact(functions) {
		kinds := slices.DeleteFunc([]string{control.WaitOfRecords, control.WaitOfTimers, control.WaitOfExpiry}, func(of string) bool {
			return !slices.ContainsFunc(waits, func(w control.Wait) bool { return w.Function == fn && w.Of == of })
		})
		if len(kinds) > 2 {
			kinds = []string{kinds[0] + ", " + kinds[1], kinds[2]}
		}
		if fn == control.OtherFunctions {
			fn = "other functions"
		}
		phrases = append(phrases, strings.Join(kinds, " and ")+" of "+fn)
	}
	return strings.Join(phrases, ", and ")
}

// causeAndRemedy says why an address does not go on, and what helps. If its whole function stands
// still, the next address would take its place after a skip.
func (f *findings) causeAndRemedy(h *control.Holder) (why, advice, command string) {
	var fn control.Function
	i := slices.IndexFunc(f.functions.Body.Functions, func(fn control.Function) bool { return fn.Function == h.Function })
	if i >= 0 {
		fn = f.functions.Body.Functions[i]
	}
	isDown := slices.ContainsFunc(endpointTroubles(f.endpoints.Body.Endpoints), func(t Trouble) bool { return t.Function == fn.Endpoint })
	word, whole := wording.AddressWord(h.Function+"/"+h.ID), "--function "+wording.ShellWord(h.Function)
	const fix, look = "Fix the function, or let onFailure of its endpoint give such messages up", "To see what waits: statefun-kafka backlog"
	switch {
	case fn.Paused:
		return "its function is paused", "End the pause when its cause is gone", "To resume: statefun-kafka resume " + whole
	case h.Status == control.StatusPaused:
		return "it is paused", "End the pause when its cause is gone", "To resume: statefun-kafka resume " + word
	case i >= 0 && fn.Endpoint == "":
		return "no endpoint of the module serves its function", "Add an endpoint for it to the module", look
	case isDown:
		return "the endpoint of its function serves no call", "Fix the endpoint of " + fn.Endpoint, look
	case h.Status == control.StatusFailing && fn.FailingAddresses > 1:
		return fmt.Sprintf("it is one of %d addresses of its function that fail", fn.FailingAddresses), fix,
			"To skip their messages now: statefun-kafka skip " + whole
	case h.Status == control.StatusFailing:
		return "it fails", fix, "To skip the message now: statefun-kafka skip " + word
	case h.Status == control.StatusCalling:
		return "its calls are slow, or hang", "Wait, fix the function, or let onFailure give up the calls that time out",
			"To skip the message now: statefun-kafka skip --abandon " + word
	}
	return "its messages wait for their call", "Wait, or fix what slows the function", look
}
