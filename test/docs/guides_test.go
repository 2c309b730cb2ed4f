package docs

import "testing"

// TestGuidesRunAsWritten follows the guides whose examples need nothing but the Python package.
func TestGuidesRunAsWritten(t *testing.T) {
	t.Parallel()
	for name, titles := range map[string][]string{
		"reference/functions": {"## Invalid messages"},
		"reference/json":      {"## An example"},
		"write/debezium":      {"## An example"},
		"reference/formats":   {"## In Python"},
		"write/python":        {"## An application of several files"},
		"write/testing":       {"## A first test"},
		"write/timers":        {"## Bill monthly in the customer's time zone"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, r := readerOf(t, "docs/"+name+".md")
			for _, title := range titles {
				r.follow(p, section(t, p, title))
			}
		})
	}
}

func TestTheShopOfSeveralFilesIsTestedAsWritten(t *testing.T) {
	t.Parallel()
	_, r := pythonReader(t)
	p := find(t, "docs/write/testing.md")
	r.follow(p, section(t, p, "## Web clients"))
}

func TestAScheduleRunsAndIsPausedAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/timers.md")
	r.follow(p, section(t, p, "## Schedules: cron jobs"), "statefun-kafka status")
	r.awaitAnswer("statefun-kafka status", `shop/nightly .*T02:30:00`)
	r.stopLast()
	p = find(t, "docs/reference/schedules.md")
	r.saveAll(p)
	r.enterAll(p, "## Settings")
	r.awaitAnswer("statefun-kafka status", `shop/nightly .*paused`)
}

// TestAllKeysAreExportedAsWritten has no DuckDB, so it checks the stored texts on which the page's query relies.
func TestAllKeysAreExportedAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/state.md")
	r.follow(p, section(t, p, "### A table that is always current"), "kafka-topics.sh ")
	r.enter("statefun-kafka module customers.py --brokers 127.0.0.1:9092 > module.yaml")
	// The commit can reach the output topic before it reaches the changelog.
	r.awaitAnswer("statefun-kafka state export --module module.yaml -", `"12\.30"`)
	export := section(t, p, "### An answer now and then")[0]
	r.do(&p.commandsAt(export.line, export.text)[1])
}

func TestAStateExpiresAndIsErasedAsWritten(t *testing.T) {
	t.Parallel()
	_, r := readerOf(t, "docs/write/state.md")
	r.enter(`python -c 'from profiles import *
from statefun_kafka.testing import TestKit
kit = TestKit(app)
for id in "ada", "bob":
    kit.produce("customers", {"name": id}, key=id)
kit.produce("customers", None, key="bob")
for days in 29, 2:
    kit.advance(timedelta(days=days))
    print([kit.state(customer, id).name for id in ("ada", "bob")])'`)
	r.compare("['ada', '']\n['', '']")
}

func TestSlowFlatRowsOfDebeziumAreReadAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/debezium.md")
	r.follow(p, section(t, p, "## Flat rows"))
}
