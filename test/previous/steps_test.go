package previous

// steps are what today's changelog tells the users of the last release to change in their programs.
// A new release empties both lists. A step looks like this:
//
//	{quotation: "State the backlog order of each program that has a timer", edits: []edit{
//		{"docs/write/timers.md", `sf.App("shop")`, `sf.App("shop", backlog_order="arrival")`},
//		{"examples/*/module.yaml", "  id: shop\n", "  id: shop\n  backlogOrder: arrival\n"},
//	}},
//
// An edit may also change a program inside one of the release's tests, such as test/docs/recipes_test.go.
// A step that takes a name or a module key away lists it under removes.
var steps = []step{
	{quotation: "A program with a topic and a timer, TTL, window or workflow must state its order", edits: []edit{
		inPython("README.md", "shop"),
		inPython("docs/*/workflows.md", "shop"),
		inPython("docs/write/workflows.md", "travel"),
		inPython("docs/write/agents.md", "support"),
		inPython("examples/agent-python/agent.py", "support"),
		inPython("examples/trip-python/trip.py", "travel"),
		inPython("test/docs/recipes_test.go", "shop"),
		inPython("test/docs/workflows_test.go", "shop"),
		inGo("docs/operate/workflows.md", "shop"),
		inGo("docs/write/go-workflows.md", "shop"),
	}},
	{quotation: "A record of another type becomes a dead letter", edits: []edit{
		{"docs/write/topics.md", `TypeField: "type",`, `TypeField: "type", SkipOtherTypes: true,`},
	}},
	{quotation: "Give each saga [`times_out`]", edits: []edit{
		{"examples/order-python/order.py", `(topic="orders")`, `(topic="orders", times_out=["stock", "card"])`},
	}},
}

// inPython and inGo let an application state the order that it had without the setting.
func inPython(files, app string) edit {
	return edit{files, `sf.App("` + app + `")`, `sf.App("` + app + `", backlog_order="arrival")`}
}

func inGo(files, app string) edit {
	return edit{files, `sf.New("` + app + `", `, `sf.New("` + app + `", sf.Options{BacklogOrder: sf.ByArrival}, `}
}

// harnessEdits keep the release's tests compiling after a change of test/harness, which is today's.
// They concern no user, so they have no quotation, and may change only Go tests.
var harnessEdits = []edit{
	{"test/docs/index_test.go", "process.ThirdRelease", "process.Previous"},
	{"test/docs/index_test.go", "process.ReleasesSince(lastFlatRelease)", "[]string{lastFlatRelease}"},
}
