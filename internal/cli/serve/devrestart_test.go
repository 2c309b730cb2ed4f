package serve_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestDevReplacesItsWorkerForANewStep(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		path := clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1")
		c := clitest.Start(t, clitest.DevArgs(t, path), clitest.WithEnv("XDG_CACHE_HOME", t.TempDir()))
		admin := c.Out.Await(t, `browser: http://(\S+)\n`)
		clitest.AwaitReady(t, c, admin)
		save := func(egress string) {
			text := strings.ReplaceAll(clitest.Greeter, "BROKER", "127.0.0.1:1") + "---\nkind: statefun-kafka.v1/http-egress\nspec: {" + egress + "}\n"
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		hasStep := func() {
			clitest.AwaitReady(t, c, admin)
			_, egresses := clitest.Get(t, "http://"+admin+"/api/v1/http-egresses")
			clitest.Has(t, egresses, "greeter/step.ask")
		}
		save("id: greeter/step.ask, endpoint: greeter/*, drain: 1min")
		c.Out.Await(t, `(?s)browser: .*(browser): `)
		hasStep()

		save(`id: greeter/bank, url: "https://127.0.0.1:1/", trust_cacerts: ` + filepath.Join(t.TempDir(), "missing.pem"))
		c.Err.Await(t, `(?s)starts again with the old one.*`+clitest.AdminPattern)
		hasStep()
		c.Stop()
		c.Wait(t)
	})
}
