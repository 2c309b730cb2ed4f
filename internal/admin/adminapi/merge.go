package adminapi

import "slices"

// merger makes one page of the pages of several workers. R are the rows, P their places in the list.
type merger[R, P any] struct {
	place   func(R) P
	compare func(a, b P) int

	rows []R
	end  *P // where the first of the pages ends that are not the last
}

// add takes the page of one worker, and where its next one begins if it has more.
func (m *merger[R, P]) add(rows []R, next *P) {
	m.rows = append(m.rows, rows...)
	if next != nil && (m.end == nil || m.compare(*next, *m.end) < 0) {
		m.end = next
	}
}

// page returns the first rows, and where the next page begins. A worker that has more has told nothing of what lies behind its
// page, so the common page ends where the first of these ends.
func (m *merger[R, P]) page(limit int) ([]R, *P) {
	rows := append([]R{}, m.rows...)
	slices.SortFunc(rows, func(a, b R) int { return m.compare(m.place(a), m.place(b)) })
	if m.end != nil {
		rows = slices.DeleteFunc(rows, func(r R) bool { return m.compare(m.place(r), *m.end) > 0 })
	}
	if len(rows) <= limit {
		return rows, m.end
	}
	return rows[:limit], new(m.place(rows[limit-1]))
}
