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
var steps = []step{}

// harnessEdits keep the release's tests compiling after a change of test/harness, which is today's.
// They concern no user, so they have no quotation, and may change only Go tests.
var harnessEdits = []edit{
	{"test/docs/index_test.go", "process.ThirdRelease", "process.Previous"},
	{"test/docs/index_test.go", "process.ReleasesSince(lastFlatRelease)", "[]string{lastFlatRelease}"},
}
