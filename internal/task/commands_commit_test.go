package task

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

func (w *world) fail(args []string) error {
	w.call(args[0]).Failed(w.now.Add(must(time.ParseDuration(args[1]))))
	return nil
}

func (w *world) drop(args []string) error {
	for _, e := range w.call(args[0]).Drop() {
		w.printf("dropped %s", textOf(e.Invocation))
	}
	return nil
}

func (w *world) giveBack(args []string) error {
	w.call(args[0]).Return()
	return nil
}

func (w *world) hold(args []string) error {
	for q := range w.task.Queues.all() {
		if addressText(q.Address()) == args[0] {
			w.printf("%d messages", w.task.Queues.Hold(q))
		}
	}
	return nil
}

func (w *world) again(args []string) error {
	a := w.call(args[0]).Target
	w.task.Queues.Narrow(a)
	w.task.Queues.AbandonCall(a)
	return nil
}

func (w *world) toolarge(args []string) error {
	if !w.call(args[0]).Halve() {
		w.printf("cannot be halved")
	}
	return nil
}

func (w *world) clock(args []string) error {
	w.now = w.now.Add(must(time.ParseDuration(args[0])))
	w.printf("it is %d", w.millis())
	return nil
}

func (w *world) resume([]string) error { w.task.Queues.Resume(w.millis(), math.MaxInt); return nil }

func (w *world) fire(args []string) error {
	limit := 100
	if len(args) > 0 {
		limit = number(args[0], limit)
	}
	_, err := w.modeGate.fire(w.millis(), limit)
	return err
}

func (w *world) next([]string) error {
	w.printf("at %d", w.task.NextMillis())
	return nil
}

func (w *world) cut([]string) error {
	if w.cutting {
		return errors.New("one transaction at a time")
	}
	w.cuts++
	w.running, w.cutting = w.task.Cut(fmt.Sprint("w/", w.cuts), w.now).Rows, true
	var rows []string
	for _, r := range w.running {
		rows = append(rows, rowText(r.Key, r.Value))
	}
	slices.Sort(rows)
	for _, r := range rows {
		w.printf("%s", r)
	}
	if w.task.Rows.Touched() {
		return errors.New("is touched after its cut")
	}
	return nil
}

func (w *world) stored([]string) error {
	if !w.cutting {
		return errors.New("nothing was cut")
	}
	rows := w.running
	w.running = nil
	return w.disk.apply(rows)
}

func (w *world) committed([]string) error {
	if err := w.stored(nil); err != nil {
		return err
	}
	w.cutting = false
	w.task.Committed()
	return nil
}

func (w *world) commit([]string) error {
	if err := w.cut(nil); err != nil {
		return err
	}
	return w.committed(nil)
}

func (w *world) restore(args []string) error {
	if slices.Contains(args, "fresh") {
		w.registry = states.NewRegistry()
	}
	return w.start()
}

func (w *world) spill(args []string) error {
	before := w.held
	found := w.task.Queues.SpillOldest(int64(number(args[0], 0)), nil)
	if w.held != before {
		return errors.New("memory is given back before the commit")
	}
	w.printf("found %d bytes", found)
	return nil
}

func (w *world) unblock(args []string) error {
	plain, values := named(args)
	before := int64(0)
	if values["age"] != "" {
		before = w.now.Add(-must(time.ParseDuration(values["age"]))).UnixMilli()
	}
	w.printf("%d addresses", w.task.Queues.Unblock(w.source(plain[0]), number(values["records"], 0), number(values["most"], 1<<30), before))
	return nil
}

func (w *world) sweep([]string) error {
	end, err := w.task.States.Sweep(w.now)
	w.printf("at the end: %v", end)
	return err
}

func (w *world) isUnserved(args []string) error {
	w.unserved = ""
	if len(args) > 0 {
		w.unserved = args[0]
	}
	return nil
}

func (w *world) setLimits(args []string) error {
	_, values := named(args)
	l := &w.limits
	for name, field := range map[string]*int{
		"delays": &l.timers.InMemory, "restored": &l.restored, "messages": &l.messages, "kept": &l.kept, "addresses": &l.addresses, "swept": &l.states.Swept,
	} {
		*field = number(values[name], *field)
	}
	l.restoredBytes = int64(number(values["bytes"], int(l.restoredBytes)))
	return w.start()
}
