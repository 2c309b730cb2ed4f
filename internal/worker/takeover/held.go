package takeover

import (
	"errors"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// fetchOffsets reads the group's offsets of the sources that have one; it is done once no transaction holds one of them.
func (f *startFinder) fetchOffsets() (done bool, err error) {
	var all []module.TopicPartition
	for _, id := range f.partitions {
		for _, s := range f.sources[id] {
			if !module.HasIngressID(s.Topic) {
				all = append(all, module.TopicPartition{Topic: s.Topic, Partition: s.Partition})
			}
		}
	}
	if len(all) == 0 {
		return true, nil
	}
	f.offsets, done, err = f.Group.StableOffsets(f.ctx, all)
	if done || err != nil {
		return done, err
	}
	done, err = f.held.byNobody(time.Now(), func() ([]cluster.Transaction, error) { return f.Unfinished(f.ctx) })
	if !done || err != nil {
		return false, err
	}
	f.Log.Warn("the group has offsets of a transaction that has ended, as after a broker was killed: "+
		"continuing from the positions in the changelog. A change of the group's offsets by hand is not seen this time",
		"group", f.Group.Name, "partitions", f.partitions)
	f.offsets, err = f.Group.Offsets(f.ctx, all)
	f.outdated = err == nil
	return f.outdated, err
}

// held finds out whether a transaction that holds offsets of the group will ever free them. A broker that is killed while it ends a
// transaction may forget to tell the group (seen with Kafka 4.4): the group then waits for good, and with it every worker that wants to
// know the offsets.
//
// Whoever owned the partitions before cannot commit offsets any more, because the group takes none of an older generation. So when all
// transactions have ended that were on their way when this was first asked, and some time later the offsets are still held, nobody will
// free them. Transactions that began later do not matter: busy workers always have one.
type held struct {
	looked time.Time // when the coordinators were asked last
	asked  bool      // they have answered
	open   []cluster.Transaction
}

// heldLook is the pause between two questions to the coordinators. It is also how long the group may take to hear of a transaction
// that has ended.
const heldLook = time.Second

// byNobody is asked each time that offsets are held.
func (h *held) byNobody(now time.Time, unfinished func() ([]cluster.Transaction, error)) (bool, error) {
	switch {
	case h.looked.IsZero():
		h.looked = now // most are free in some milliseconds
		return false, nil
	case now.Sub(h.looked) < heldLook:
		return false, nil
	case h.asked && len(h.open) == 0:
		return true, nil
	}
	h.looked = now
	open, err := unfinished()
	switch {
	case errors.Is(err, cluster.ErrHidden): // then only the end of the hold tells
		return false, nil
	case err != nil:
		return false, err
	case !h.asked:
		h.asked, h.open = true, open
	default:
		h.open = slices.DeleteFunc(h.open, func(t cluster.Transaction) bool { return !slices.Contains(open, t) })
	}
	return false, nil
}
