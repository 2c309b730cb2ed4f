package serve_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestDevAsksForTheBacklogOrderOfAModuleThatDeclaresTime(t *testing.T) {
	const timers = "---\nkind: statefun-kafka.v1/timers\nspec: {function: greeter/person, timesOut: [greeter/slow]}\n"
	const ttl = `version: "2.0"
module:
  meta: {type: remote}
  spec:
    functions:
      - function:
          meta: {kind: http, type: old/customer}
          spec: {endpoint: "http://127.0.0.1:1/", states: [{name: orders, expireAfter: 30d}]}
`
	with := func(after, line string) string {
		return strings.Replace(clitest.Greeter, after, after+line, 1) + timers
	}
	for name, c := range map[string]struct {
		module, second string
		lines          int
	}{
		"timers":    {module: clitest.Greeter + timers, lines: 1},
		"a TTL":     {module: clitest.Greeter, second: ttl, lines: 1},
		"neither":   {module: clitest.Greeter},
		"arrival":   {module: with("  id: greeter/names\n", "  backlogOrder: arrival\n")},
		"time":      {module: clitest.Greeter + timers, second: "kind: statefun-kafka.v1/application\nspec: {backlogOrder: time}\n"},
		"generated": {module: with("  functions: greeter/*\n", "  wiring: w8147f2d414c54b2f\n")},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				t.Helper()
				args := clitest.DevArgs(t, clitest.WriteModule(t, c.module, "127.0.0.1:1"))
				if c.second != "" {
					args = append(args, "--module", clitest.WriteText(t, "second.yaml", c.second))
				}
				dev := clitest.Start(t, args)
				clitest.AwaitReady(t, dev, dev.Out.Await(t, `browser: http://(\S+)\n`))
				dev.Stop()
				dev.Wait(t)
				if log := dev.Err.String(); strings.Count(log, "backlogOrder: time for rules over a stream") != c.lines {
					t.Errorf("want %d lines about the order:\n%s", c.lines, log)
				}
			})
		})
	}
}

func TestDevReplacesItsWorkerForTheOrderOfTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		t.Helper()
		path := clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1")
		dev := clitest.Start(t, clitest.DevArgs(t, path), clitest.WithEnv("XDG_CACHE_HOME", t.TempDir()))
		admin := dev.Out.Await(t, `browser: http://(\S+)\n`)
		version := func() string {
			clitest.AwaitReady(t, dev, admin)
			_, running := clitest.Get(t, "http://"+admin+"/api/v1/module")
			return regexp.MustCompile(`"version":"\w+"`).FindString(running)
		}
		before := version()
		text := strings.ReplaceAll(clitest.Greeter, "BROKER", "127.0.0.1:1") + "---\nkind: statefun-kafka.v1/application\nspec: {backlogOrder: time}\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		dev.Out.Await(t, `(?s)browser: .*(browser): `)
		if after := version(); after == "" || after == before {
			t.Errorf("the module had %s, and has %s", before, after)
		}
		dev.Stop()
		dev.Wait(t)
	})
}
