package statefun

import "time"

// Tick is the message that a schedule of the module sends to its function. The page docs/write/timers.md describes schedules.
type Tick struct {
	// Schedule is the id of the schedule, such as shop/nightly.
	Schedule string `json:"schedule"`
	// Time is the planned time, with the offset of the schedule's zone. It stays the same however late the tick arrives.
	Time time.Time `json:"time"`
	// Missed is the number of planned times since the previous tick for which no tick was sent.
	Missed int64 `json:"missed"`
}

// TickType is the type of the messages that are a Tick.
var TickType = JSON[Tick]("statefun.schedule/Tick")
