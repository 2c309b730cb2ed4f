package reading

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// deniedFor is how long a denial counts. The client reports no fetch that has worked and brought nothing, but it repeats a denied one within this time.
const deniedFor = 5 * time.Second

// denial is the last fetch of a topic that the brokers have denied.
type denial struct {
	at  time.Time
	err error
}

// noteDenial may be called by any goroutine.
func (rs *Readers) noteDenial(topic string, err error) {
	rs.Post(func() {
		if rs.denials == nil {
			rs.denials = map[string]denial{}
		}
		rs.denials[topic] = denial{time.Now(), err}
	})
}

// Denied describes a topic that the worker may not read at present, or returns "".
func (rs *Readers) Denied(now time.Time) string {
	maps.DeleteFunc(rs.denials, func(_ string, d denial) bool { return now.Sub(d.at) > deniedFor })
	if len(rs.denials) == 0 {
		return ""
	}
	topic := slices.Min(slices.Collect(maps.Keys(rs.denials)))
	return fmt.Sprintf("it may not read topic %s: %v: allow its user Read on that topic", topic, rs.denials[topic].err)
}
