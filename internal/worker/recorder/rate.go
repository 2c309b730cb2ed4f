package recorder

import (
	"math"
	"time"
)

const (
	// lowerFor is how long a share stays lower at least. Each change of it cuts the history of some ids, so it must not follow each burst.
	lowerFor = time.Minute
	// mostHalvings leaves a millionth of the share.
	mostHalvings = 20
)

// rate keeps what is recorded below the module's rate. It drops whole ids and not single calls, so that the others stay complete.
type rate struct {
	halvings int // of the module's share

	since time.Time // when the second began that is measured
	bytes int64     // since then

	judged time.Time // when the share has changed, or was found to be right
	peak   float64   // bytes a second, since then
}

// keepRate halves the share as often as the last second asks for, and doubles it again after a quiet minute.
func (r *Recorder) keepRate(now time.Time) {
	m, most := &r.rate, float64(r.setting.Rate)
	elapsed := now.Sub(m.since)
	if elapsed < time.Second && float64(m.bytes) <= most {
		return
	}
	seen, before := float64(m.bytes)/max(elapsed.Seconds(), 1), m.halvings
	m.since, m.bytes, m.peak = now, 0, max(m.peak, seen)
	switch {
	case seen > most:
		m.halvings = min(m.halvings+int(math.Ceil(math.Log2(seen/most))), mostHalvings)
	case now.Sub(m.judged) < lowerFor:
		return
	default:
		for ; m.halvings > 0 && 2*m.peak <= most*3/4; m.peak *= 2 {
			m.halvings--
		}
	}
	m.judged, m.peak = now, 0
	share := math.Ldexp(float64(r.setting.Share), -m.halvings)
	switch {
	case m.halvings > before:
		r.Log.Warn("more calls are recorded than recording.rate allows: fewer ids are recorded for a minute at least",
			"per_cent_of_ids", share, "rate", r.setting.Rate, "metric", "statefun_recording_share_ratio")
	case m.halvings < before:
		r.Log.Info("recording.rate allows more ids to be recorded again", "per_cent_of_ids", share)
	}
}
