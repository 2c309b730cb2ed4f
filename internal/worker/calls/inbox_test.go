package calls

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
)

func TestWhoWritesMuchBesideOthersIsBulky(t *testing.T) {
	var v volumes
	heavy, light, now := &dispatch.Endpoint{}, &dispatch.Endpoint{}, time.Unix(1000, 0)
	for range 10 {
		if v.add(heavy, muchBytes, now) {
			t.Fatal("the only function is bulky")
		}
		now = now.Add(time.Second / 2)
	}
	for range 4 {
		if v.add(light, 100, now) {
			t.Fatal("a function that writes little is bulky")
		}
		now = now.Add(time.Second / 2)
	}
	if v.add(heavy, 100, now) {
		t.Error("a function is bulky for its first small answer in a while")
	}
	if !v.add(heavy, muchBytes, now) {
		t.Error("a function with a megabyte beside another with 100 bytes is not bulky")
	}
	now = now.Add(3 * time.Second)
	v.add(light, 2*muchBytes, now)
	now = now.Add(time.Second)
	if v.add(heavy, 2*muchBytes, now) || v.add(light, 2*muchBytes, now) {
		t.Error("a function is bulky although all write much")
	}
}

func TestAnswersThatBeginChainsLetOthersPassWhileThereAreEnough(t *testing.T) {
	first, second, other, due := &Call{Result: Result{BeginsChains: true}}, &Call{Result: Result{BeginsChains: true}}, &Call{}, &Call{}
	enough, no := true, func() bool { return false }
	in := Inbox{Full: no, FullForDue: no, FullOfBulk: no, FullOfChains: func() bool { return enough }}
	in.others = []*Call{first, other, second}
	if in.Next() != other {
		t.Error("an answer that begins no chain does not pass one that does")
	}
	in.due, in.turns = []*Call{due}, inboxShare-1
	if in.Next() != due {
		t.Error("an answer to a delayed message waits for the turn of one that is held")
	}
	if in.Ready() || in.Next() != nil {
		t.Error("a chain begins although there are enough")
	}
	enough = false
	if !in.Ready() {
		t.Error("nothing is ready when there is room again")
	}
	in.others = []*Call{other}
	if in.Next() != first || in.Next() != second || in.Next() != other {
		t.Error("the answers that were held do not come first, in their order")
	}
}

func TestBulkyAnswersHaveAPartOfTheTransaction(t *testing.T) {
	bulky, other := &Call{Result: Result{Bulky: true}}, &Call{}
	full, part := false, true
	in := Inbox{Full: func() bool { return full }, FullForDue: func() bool { return full }, FullOfBulk: func() bool { return part }}
	in.bulk, in.others = []*Call{bulky}, []*Call{other}
	if got := in.Next(); got != other {
		t.Error("a bulky answer goes first although their part is taken")
	}
	if in.Ready() || in.Next() != nil {
		t.Error("a bulky answer is next although their part is taken")
	}
	part = false
	if !in.Ready() || in.Next() != bulky {
		t.Error("a bulky answer does not come when there is room")
	}
	due := &Call{}
	in.bulk, in.due = []*Call{bulky}, []*Call{due, due, due, due, due}
	for range inboxShare {
		if in.Next() == bulky {
			bulky = nil
		}
	}
	if bulky != nil {
		t.Error("a bulky answer gets no turn while there are answers to delayed messages")
	}
	in.bulk, in.due, full = []*Call{{}}, nil, true
	if in.Ready() || in.Next() != nil {
		t.Error("a bulky answer comes into a full transaction")
	}
}
