package history

import (
	"maps"
	"slices"
	"time"
)

// Point is what was done in one step. Its rates are for each second.
type Point struct {
	Time     time.Time `json:"time" doc:"End of the step"`
	Records  float64   `json:"records" doc:"Records read from ingress topics, for each second"`
	Inputs   float64   `json:"inputs" doc:"Messages that functions have processed, for each second"`
	Outputs  float64   `json:"outputs" doc:"Records for egresses, for each second"`
	Failures float64   `json:"failures" doc:"Failed attempts, for each second"`
	Waiting  float64   `json:"waiting" doc:"Messages that wait at the end of the step"`
	Median   float64   `json:"median" doc:"Half of the calls took at most as many seconds; 0 if there was none"`
	P99      float64   `json:"p99" doc:"99 of 100 calls took at most as many seconds"`

	Kinds map[string]int `json:"kinds,omitempty" doc:"Failed attempts of the step by kind, as in the metric statefun_invoker_failures_total"`

	// Durations are the calls that took at most as long as each bound of Series; the last one is all calls.
	Durations []uint64 `json:"durations,omitempty" doc:"Calls that took at most as long as each bound; the last number is all calls"`
}

// Series is what a worker did, or several together.
type Series struct {
	Step   float64   `json:"step" doc:"Seconds between two points"`
	Bounds []float64 `json:"bounds" nullable:"false" doc:"Bounds of the buckets for call durations, in seconds"`
	Points []Point   `json:"points" nullable:"false" doc:"The oldest first"`
}

// Series returns what is kept of a function, or of the whole worker if it is empty.
func (r *Recorder) Series(function string) Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Series{Step: Step.Seconds(), Bounds: append([]float64{}, r.bounds...), Points: append([]Point{}, r.points[function]...)}
	s.measure()
	return s
}

// Add puts the series of several workers together. A worker may have no point for a step.
func Add(all []Series) Series {
	sum := Series{Step: Step.Seconds(), Bounds: []float64{}}
	points := map[int64]*Point{}
	for _, s := range all {
		if len(sum.Bounds) == 0 {
			sum.Bounds = append(sum.Bounds, s.Bounds...)
		}
		for _, p := range s.Points {
			at := p.Time.Unix()
			if points[at] == nil {
				points[at] = &Point{Time: p.Time}
			}
			points[at].add(&p)
		}
	}
	sum.Points = make([]Point, 0, len(points))
	for _, at := range slices.Sorted(maps.Keys(points)) {
		sum.Points = append(sum.Points, *points[at])
	}
	sum.measure()
	return sum
}

func (p *Point) addKind(kind string, failures int) {
	if p.Kinds == nil {
		p.Kinds = map[string]int{}
	}
	p.Kinds[kind] += failures
}

func (p *Point) add(q *Point) {
	p.Records += q.Records
	p.Inputs += q.Inputs
	p.Outputs += q.Outputs
	p.Failures += q.Failures
	p.Waiting += q.Waiting
	for kind, n := range q.Kinds {
		p.addKind(kind, n)
	}
	durations := slices.Clone(q.Durations)
	for i := range min(len(durations), len(p.Durations)) {
		durations[i] += p.Durations[i]
	}
	if len(durations) >= len(p.Durations) {
		p.Durations = durations
	}
}

func (s *Series) measure() {
	for i := range s.Points {
		p := &s.Points[i]
		p.Median, p.P99 = s.quantile(p.Durations, .5), s.quantile(p.Durations, .99)
	}
}

// quantile estimates how long a part of the calls took at most, as Prometheus' histogram_quantile does: evenly spread between two bounds.
func (s *Series) quantile(durations []uint64, part float64) float64 {
	if len(durations) != len(s.Bounds)+1 || durations[len(s.Bounds)] == 0 {
		return 0
	}
	rank := part * float64(durations[len(s.Bounds)])
	below, lower := 0., 0.
	for i, bound := range s.Bounds {
		if n := float64(durations[i]); n >= rank {
			return lower + (bound-lower)*(rank-below)/(n-below)
		}
		below, lower = float64(durations[i]), bound
	}
	return lower
}
