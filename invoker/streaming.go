package invoker

import (
	"sync/atomic"
	"time"
)

// oldServerFor is how long an answer without the offer counts, because old and new servers answer in
// turns during a deployment.
const oldServerFor = time.Minute

// Streaming records whether the servers of an endpoint offer to stream the attempts of steps. Calls of
// functions have to tell, because a step that crashes an old server never gets an answer.
// Any goroutine may use it.
type Streaming struct {
	known  atomic.Bool
	lacked atomic.Int64 // Unix time of the last answer without the offer; 0: it counts no longer
}

// Note takes an answer with status 200. Any other status may be a proxy's own.
func (s *Streaming) Note(offered bool) {
	if s == nil {
		return
	}
	lacked := s.lacked.Load()
	if !offered {
		if now := time.Now().Unix(); now != lacked {
			s.lacked.Store(now)
		}
	} else if lacked != 0 && time.Since(time.Unix(lacked, 0)) >= oldServerFor {
		s.lacked.CompareAndSwap(lacked, 0)
	}
	if !s.known.Load() {
		s.known.Store(true)
	}
}

// Offered reports whether all answers of the endpoint's last active minute had the offer. Known is false
// before the first answer.
func (s *Streaming) Offered() (offered, known bool) {
	known = s.known.Load()
	return known && s.lacked.Load() == 0, known
}
