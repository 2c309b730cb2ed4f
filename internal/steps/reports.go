package steps

import "time"

const (
	// A repeated request gets the report of an attempt that has ended within keptFor, unless the newer
	// reports have keptBytes.
	keptFor   = time.Minute
	keptBytes = 32 << 20
	// entryBytes is what keeping a report takes besides its text.
	entryBytes = 200
)

// reports keeps the reports of the attempts that have ended lately.
type reports struct {
	byRequest map[digest][]byte
	order     []keptReport // the oldest first
	bytes     int
}

type keptReport struct {
	id digest
	at time.Time
}

func (r *reports) get(id digest) []byte {
	r.forget()
	return r.byRequest[id]
}

// put takes the report of a request that has none.
func (r *reports) put(id digest, report []byte) {
	if r.byRequest == nil {
		r.byRequest = map[digest][]byte{}
	}
	r.byRequest[id], r.order = report, append(r.order, keptReport{id, time.Now()})
	r.bytes += len(report) + entryBytes
	r.forget()
}

func (r *reports) forget() {
	for len(r.order) > 0 && (r.bytes > keptBytes || time.Since(r.order[0].at) > keptFor) {
		id := r.order[0].id
		r.bytes -= len(r.byRequest[id]) + entryBytes
		delete(r.byRequest, id)
		r.order = r.order[1:]
	}
}
