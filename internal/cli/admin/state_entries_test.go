package admin_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAMapIsListedInPages(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		for i := range 102 {
			app.SetEntry(clitest.Cart("ada"), "items", mapstate.Type("int", "shop/Item"), fmt.Sprintf("%019d", i), []byte("tea"))
		}
		out, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/ada")
		clitest.Has(t, out, "statefun.kafka.map[int]shop/Item", "(a map")
		out, _ = app.Run(clitest.ExitOK, "state", "get", "shop/cart/ada", "items")
		clitest.HasInOrder(t, out, "\n0 ", "\n9 ", "\n10 ", "\n99   tea\n\nThe next page")
		next := regexp.MustCompile(`statefun-kafka (.*) --admin`).FindStringSubmatch(out)[1]
		if out, _ := app.Run(clitest.ExitOK, strings.Fields(next)...); out != "KEY  VALUE\n100  tea\n101  tea\n" {
			t.Errorf("the last page: %q", out)
		}
		page := app.RunJSON(clitest.ExitOK, "state", "get", "shop/cart/ada", "items", "--from", "7", "--limit", "1")
		if entries := page["entries"].([]any); len(entries) != 1 || entries[0].(map[string]any)["key"] != "7" || page["cursor"] == nil {
			t.Errorf("as JSON: %v", page)
		}
		_, said := app.Run(clitest.ExitUsage, "state", "get", "shop/cart/ada", "items", "--key", "seven")
		clitest.Has(t, said, "--key: ", "integer")
		app.Run(clitest.ExitUsage, "state", "get", "shop/cart/ada", "--key", "7")
		app.Run(clitest.ExitUsage, "state", "get", "shop/cart/ada", "items", "--key", "7", "--at", "1h")
	})
}

func TestAKeyChangesOnlyItsEntry(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		state := func(want int, command string, args ...string) string {
			t.Helper()
			out, _ := app.Run(want, append([]string{"state", command, "shop/cart/ada"}, args...)...)
			return out
		}
		mapType := mapstate.Type("text", values.Int)
		state(clitest.ExitUsage, "set", "items", "1", "--key", "stays", "-y")
		state(clitest.ExitOK, "set", "items", "1", "--key", "stays", "--type", mapType, "-y")
		for _, key := range []string{"", "..", "a/b%;&\n"} {
			state(clitest.ExitOK, "set", "items", "0", "--key", key, "-y")
			if out := state(clitest.ExitOK, "get", "items", "--key", key); out != "0\n" {
				t.Errorf("key %q has %q", key, out)
			}
			state(clitest.ExitOK, "delete", "items", "--key", key, "-y")
			state(clitest.ExitNotFound, "get", "items", "--key", key)
		}
		if made := app.Changes(); made[len(made)-1].Change.Match == "" {
			t.Error("the deletion does not depend on the value that was shown")
		}
		state(clitest.ExitUsage, "set", "items", "1", "-y")
		clitest.Has(t, state(clitest.ExitOK, "get", "items"), "stays  1")
		state(clitest.ExitOK, "set", "secrets", "1", "--key", "k", "--type", mapType, "-y")
		state(clitest.ExitForbidden, "get", "secrets")
		state(clitest.ExitOK, "delete", "secrets", "--key", "k", "-y")
	})
}

func TestVariablesOfOtherCommandsSelectNoEntry(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.SetState(clitest.Cart("ada"), "note", "shop/Note", []byte("tea"))
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "get", "shop/cart/ada", "note", "--admin", app.URL}, clitest.WithEnv("STATEFUN_KEY", "k", "STATEFUN_FROM", "1h"))
		clitest.Has(t, out, "tea")
	})
}

func TestAShorterTupleIsABoundButNoKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		for key, value := range map[string]string{"a\x01z": "tea", "b\x01": "milk", "c\x01a": "salt"} {
			app.SetEntry(clitest.Cart("ada"), "items", mapstate.Type("text,text", "shop/Item"), key, []byte(value))
		}
		out, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/ada", "items", "--from", `["b"]`)
		if clitest.HasInOrder(t, out, "milk", "salt"); strings.Contains(out, "tea") {
			t.Errorf("the page begins too early: %s", out)
		}
		for _, flag := range []string{`--from=["b","c","d"]`, `--from=[7]`, `--from=null`, `--key=["b"]`} {
			app.Run(clitest.ExitUsage, "state", "get", "shop/cart/ada", "items", flag)
		}
	})
}

func TestExpiredStatesAndEntriesAreMarked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.SetState(clitest.Cart("ada"), "token", "shop/Token", []byte("t"))
		app.SetEntry(clitest.Cart("ada"), "items", mapstate.Type("text", "shop/Item"), "k", []byte("tea"))
		app.Expire()
		for _, args := range []string{"", "token", "items", "items --key k"} {
			out, said := app.Run(clitest.ExitOK, strings.Fields("state get shop/cart/ada "+args)...)
			clitest.Has(t, out+said, "expired", "a waiting message")
		}
	})
}
