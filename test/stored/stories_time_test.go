package stored

import (
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

var timeStories = []story{
	{ // Timers for the same id and for another one, a cancelled one, and one that is not due yet.
		rows: rows{task.RowTimer: "say reminded", task.RowToken: "distant"},
		store: func(a *application) {
			a.send("commands", "timers", "remind other-timers", "cancel cancelled")
			a.expect("timers", "set", "cancelled")
		},
		goOn: func(a *application) {
			a.expect("timers", "reminded")
			a.expect("other-timers", "reminded")
			if list := a.operate("timers", "plain/script/timers"); !strings.Contains(list, "distant") {
				a.t.Errorf("the distant timer is gone:\n%s", list)
			}
			a.send("commands", "timers", "cancel distant")
			a.expect("timers", "cancelled")
			if list := a.operate("timers", "plain/script/timers"); strings.Contains(list, "distant") {
				a.t.Errorf("the distant timer was not cancelled by its token:\n%s", list)
			}
		},
	},
	{ // Python's messages with their headers. From 0.4.0 on, one of them is for a date.
		since: withPython,
		store: func(a *application) { a.send("py-commands", "py-timers", "remind"); a.expect("py-timers", "set") },
		goOn: func(a *application) {
			const want = "equal [('by', b'Grace')]"
			a.expect("py-timers", want, want, want)
		},
	},
	{ // Only the stored position can tell that a tick was missed.
		since: withSchedules,
		rows:  rows{task.RowSchedule: ""},
		store: func(a *application) { a.awaitRow(a.readChangelog(), task.RowSchedule, "") },
		goOn:  func(a *application) { a.expect("yearly", a.notes.Tick) },
	},
	windowStory("fares", "driver"),
	windowStory("py-fares", "py-driver"),
}

// windowStory has one closed window, and more open ones than fit beside it into the plain state.
func windowStory(topic, id string) story {
	const lastDay = 7
	fare := func(day int, at string) string {
		return fmt.Sprintf(`{"time":"2020-01-%02dT%sZ","tip":%d}`, day, at, 100*day)
	}
	return story{
		since: withWindows,
		store: func(a *application) {
			for day := 2; day <= lastDay; day++ {
				a.send(topic, id, fare(day, "23:58:00"))
			}
			a.send(topic, id, fare(1, "23:59:59.999"))
			a.expect(id, "day 1: 100, revision 0")
		},
		goOn: func(a *application) {
			closed := slices.Sorted(slices.Values(a.next(id, lastDay-1)))
			for day := 2; day <= lastDay; day++ {
				if want := fmt.Sprintf("day %d: %d, revision 0", day, 100*day); closed[day-2] != want {
					a.t.Errorf("the windows of %s have closed with %q, want %q among them", id, closed, want)
				}
			}
			a.send(topic, id, fare(1, "23:59:59.999"))
			a.expect(id, "day 1: 200, revision 1")
		},
	}
}
