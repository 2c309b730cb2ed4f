package control

import "time"

// LongHoldup is how long timers, expiry or records may wait for earlier messages before that is a
// problem. It is below LongWait, so that operators know of the cause within that time.
const LongHoldup = 8 * time.Second

// OtherFunctions stands for all functions that no topic of the module names.
const OtherFunctions = "other"

// Holdups are the two halves of a long wait for earlier messages. Only the owner of an address knows
// that the address is stuck, and what waits for it may be on any other worker. So neither half is a
// problem until it meets the other.
type Holdups struct {
	Waits   []Wait   `json:"waits,omitempty"`
	Holders []Holder `json:"holders,omitempty"`
}

// What can wait for the messages of other addresses.
const (
	WaitOfRecords = "records"
	WaitOfTimers  = "timers"
	WaitOfExpiry  = "expiry"
)

// Wait says that something of a function has waited for long on one worker.
type Wait struct {
	Function string    `json:"function" doc:"namespace/name, or other for the functions that no topic names"`
	Of       string    `json:"of" enum:"records,timers,expiry"`
	Since    time.Time `json:"since"`
	Awaits   []string  `json:"awaits" nullable:"false" doc:"The functions for whose earlier messages it waits, named likewise"`
	TimesOut string    `json:"timesOut,omitempty" doc:"The name of the function's setting that exempts other functions; absent if it has no effect"`
}

// Holder is an address that has not finished its messages for long, in a function for which others
// would wait. It has no error, because each role may see it.
type Holder struct {
	Function  string    `json:"function" doc:"namespace/name"`
	ID        string    `json:"id"`
	AwaitedAs string    `json:"awaitedAs" doc:"Its function, as a wait names it"`
	Status    Status    `json:"status" enum:"idle,waiting,calling,failing,paused"`
	Since     time.Time `json:"since"`
}

// IsStuck reports whether the address needs more than time to go on.
func (h *Holder) IsStuck() bool { return h.Status == StatusFailing || h.Status == StatusPaused }
