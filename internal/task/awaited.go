package task

// awaited counts down the messages that a task had at one moment, while new ones go on arriving.
type awaited struct {
	left     map[*Queue]int
	messages int             // the sum of left
	stuck    map[*Queue]bool // given up, until the address finishes a message
}

// Await begins to count down the messages that are not done now. It visits all addresses.
func (t *Task) Await() {
	a := &t.awaited
	a.left, a.messages = map[*Queue]int{}, 0
	for q := range t.all() {
		if n := q.unfinished(); n > 0 && !a.stuck[q] {
			a.left[q] = n
			a.messages += n
		}
	}
}

// Awaited returns how many of those messages are left, and how many addresses are given up.
func (t *Task) Awaited() (messages, givenUp int) { return t.awaited.messages, len(t.awaited.stuck) }

// GiveUpAwaited ends the count. Await leaves out the addresses that had messages left, until they finish one.
func (t *Task) GiveUpAwaited() {
	a := &t.awaited
	if a.stuck == nil {
		a.stuck = map[*Queue]bool{}
	}
	for q := range a.left {
		a.stuck[q] = true
	}
	a.left, a.messages = nil, 0
}

func (a *awaited) finished(q *Queue) {
	if a.messages > 0 || len(a.stuck) > 0 {
		a.countDown(q)
	}
}

func (a *awaited) countDown(q *Queue) {
	delete(a.stuck, q)
	switch a.left[q] {
	case 0:
		return
	case 1:
		delete(a.left, q)
	default:
		a.left[q]--
	}
	a.messages--
}
