package stored

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

const sfLine = "{tea 9223372036854775807 2026-01-31 10:00:04.00000012 +0000 UTC 1s [0 255] map[7:M]}"

var stateStories = []story{
	{ // Counts show the positions in all partitions of the input.
		rows:  rows{task.RowState: "", task.RowProgress: ""},
		store: func(a *application) { countAll(a, 1); countAll(a, 2) },
		goOn:  func(a *application) { countAll(a, 3) },
	},
	{ // A key that is not UTF-8 keeps its id.
		store: func(a *application) { a.send("numbers", "\x00\xff", "count"); a.expect("\x00\uFFFD", "visit 1") },
		goOn:  func(a *application) { a.send("numbers", "\x00\xff", "count"); a.expect("\x00\uFFFD", "visit 2") },
	},
	{ // Go's values, with a TTL that has ended and one that has not.
		rows: rows{task.RowExpiry: "lasting"},
		store: func(a *application) {
			a.send("commands", "values", "remember", "recall")
			a.expect("values", "-0.1 {Grüße 🍵 [9223372036854775807 -1]} [brief] [lasting]")
		},
		goOn: func(a *application) {
			a.send("commands", "values", "recall")
			a.expect("values", "-0.1 {Grüße 🍵 [9223372036854775807 -1]} [] [lasting]")
		},
	},
	{ // Python's values, in a dataclass, a msgspec struct and a pydantic model.
		since: withPython,
		store: func(a *application) {
			a.send("py-values", "py-values", "store")
			a.expect("py-values", "equal", "equal", "equal")
		},
		goOn: func(a *application) {
			a.send("py-values", "py-values", "read")
			a.expect("py-values", "equal", "equal", "equal")
		},
	},
	{ // Python's states with a type, a name or a TTL of their own.
		since: withPython,
		store: func(a *application) {
			a.send("py-commands", "py-settings", "remember", "recall")
			a.expect("py-settings", "-7 Item(name='tea', cents=0) [brief]")
		},
		goOn: func(a *application) {
			a.send("py-commands", "py-settings", "recall")
			a.expect("py-settings", "-7 Item(name='tea', cents=0) []")
		},
	},
	{ // A pickle names the modules of the SDK's classes.
		since: withPython,
		store: func(a *application) { a.send("py-pickles", "pickles", "store"); a.expect("pickles", "equal") },
		goOn:  func(a *application) { a.send("py-pickles", "pickles", "read"); a.expect("pickles", "equal") },
	},
	{ // Maps, of which the second has a TTL.
		since: withMaps,
		rows:  rows{task.RowEntry: ""},
		store: func(a *application) {
			a.send("books", "maps", "Emma", "Dune")
			a.expect("maps", "[] []", "[{Emma {Emma [0]}}] [{0 Emma}]")
			a.send("py-books", "py-maps", "Emma", "Dune")
			a.expect("py-maps", "[] []", "[('Emma', Item(name='Emma', cents=0))] [((0, 'Emma'), True)]")
		},
		goOn: func(a *application) {
			a.send("books", "maps", "Ulysses")
			a.expect("maps", "[{Dune {Dune [1]}} {Emma {Emma [0]}}] []")
			a.send("py-books", "py-maps", "Ulysses")
			a.expect("py-maps", "[('Dune', Item(name='Dune', cents=1)), ('Emma', Item(name='Emma', cents=0))] []")
		},
	},
	{ // The database has a record whose call has failed.
		since: withBatches,
		store: func(a *application) {
			a.send("py-entries", "entry", "entry")
			a.awaitShown("addresses?status=failing", "py/ledger")
		},
		goOn: func(a *application) {
			a.expect("entry", "1 row")
			a.send("py-entries", "entry", "next entry")
			a.expect("next entry", "1 row")
		},
	},
	{ // Each kind of state of package sf, and its timer.
		since: withSF,
		store: func(a *application) {
			a.send("sf-items", "sf-cart", "tea")
			a.expect("sf-cart", "0 [] [] <nil> [] <nil> <nil>")
		},
		goOn: func(a *application) {
			a.expect("sf-cart", "reminded of "+sfLine)
			a.send("sf-items", "sf-cart", "milk")
			a.expect("sf-cart", fmt.Sprintf("1 [tea] [] &%[1]s [%[1]s] &%[1]s &%[1]s", sfLine))
		},
	},
}

// someIDs lie in all partitions.
func someIDs(prefix string) (ids []string) {
	for i := range 8 {
		ids = append(ids, fmt.Sprint(prefix, "-", i))
	}
	return ids
}

func countAll(a *application, visit int) {
	for _, id := range someIDs("count") {
		a.send("commands", id, "count")
	}
	for _, id := range someIDs("count") {
		a.expect(id, fmt.Sprint("visit ", visit))
	}
}
