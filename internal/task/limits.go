package task

import (
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// limits bound what a task keeps in memory and does at once. They are the same for every task; tests lower them to
// see what lies behind.
type limits struct {
	timers timers.Limits
	states states.Limits
	// searchedForOwn bounds the messages on disk that an operator's forget reads, because the loop waits meanwhile.
	searchedForOwn int
	// restored is how many pending messages of an address are read at a restore, and restoredBytes is how much heap
	// they take together: the messages of a long backlog do not fit. The rest follow when their turn comes.
	restored      int
	restoredBytes int64
	// messages is how many messages of one address stay in memory; what is copied beyond it is read from the store when
	// its turn comes.
	messages int
	// kept is how many messages of an address that is ready stay in memory when its rows leave it: enough for its
	// next call.
	kept int
	// addresses is how many addresses may have all of their messages on disk before each further one weighs in the read budget, with
	// EntryCost. The first ones do not: an entry without a message in memory has nothing to spill, and those of one
	// endpoint that is down would soon keep everybody's ingresses from being read.
	addresses int
}

var defaultLimits = limits{
	timers: timers.Limits{InMemory: 8192, Parked: 100_000, Indexed: 50_000, Skipped: 256, Backlog: 8},
	states: states.Limits{Swept: 256, SweptEntries: 2048},

	restored: 16, restoredBytes: 2 << 20, messages: 1024, kept: 64, addresses: 50_000, searchedForOwn: 100_000,
}
