package admin_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestEveryIDCanBeListedAndAskedFor(t *testing.T) {
	virtual.Test(t, testEveryIDCanBeListedAndAskedFor)
}

func testEveryIDCanBeListedAndAskedFor(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	for _, id := range strange {
		app.SetState(clitest.Cart(id), "name", values.String, clitest.Encoded(t, values.String, "I am "+id))
	}
	out, _ := app.Run(clitest.ExitOK, "addresses", "--function", "shop/cart")
	if lines := strings.Count(out, "\n"); lines != len(strange)+1 {
		t.Errorf("%d addresses take %d lines:\n%s", len(strange), lines, out)
	}
	listed := app.RunJSON(clitest.ExitOK, "addresses")["addresses"].([]any)
	for _, id := range strange {
		if !slices.ContainsFunc(listed, func(a any) bool { return a.(map[string]any)["id"] == id }) {
			t.Errorf("id %q is not in the list", id)
		}
		clitest.Has(t, out, wording.AddressWord("shop/cart/"+id)+" ")
		if got, _ := app.Run(clitest.ExitOK, "state", "get", "shop/cart/"+id, "name"); got != "I am "+id+"\n" {
			t.Errorf("the state of %q is %q", id, got)
		}
	}
}

func TestALongListIsReadPageByPage(t *testing.T) {
	virtual.Test(t, testALongListIsReadPageByPage)
}

func testALongListIsReadPageByPage(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	for i := range 2500 {
		app.SendText(fmt.Sprintf("user-%d", i), "hello")
	}
	out, _ := app.Run(clitest.ExitOK, "addresses")
	if n := strings.Count(out, "shop/cart/"); n != 100 {
		t.Errorf("%d addresses are listed, not the default of 100", n)
	}
	clitest.Has(t, out, "There are more")
	all := app.RunJSON(clitest.ExitOK, "addresses", "--limit", "0")
	if n := len(all["addresses"].([]any)); n != 2500 || all["more"] != false {
		t.Errorf("%d of 2500 addresses are listed, more: %v", n, all["more"])
	}
	out, _ = app.Run(clitest.ExitOK, "addresses", "--status", "paused")
	clitest.Has(t, out, "no such address\n", "statefun-kafka functions")
	out, _ = app.Run(clitest.ExitOK, "addresses", "--limit", "0", "--prefix", "user-24")
	if strings.Index(out, "user-2400") > strings.Index(out, "user-241 ") {
		t.Errorf("the addresses are not in order:\n%s", out)
	}
	some := app.RunJSON(clitest.ExitOK, "addresses", "--limit", "1200", "--prefix", "user-1")
	if n := len(some["addresses"].([]any)); n != 1111 {
		t.Errorf("%d addresses begin with user-1, not 1111", n)
	}
}

func TestAListNamesTheWorkersThatAreMissing(t *testing.T) {
	virtual.Test(t, testAListNamesTheWorkersThatAreMissing)
}

func testAListNamesTheWorkersThatAreMissing(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText("ada", "hello")
	app.Join("worker-1", 4, 5) // and does not tell where it can be asked
	for _, command := range []string{"addresses", "functions", "partitions", "backlog"} {
		_, stderr := app.Run(clitest.ExitPartial, command)
		clitest.Has(t, stderr, "this is not the whole application", "worker worker-1", "partitions 4-5")
		found := app.RunJSON(clitest.ExitPartial, command)
		if missing := found["missing"].([]any); len(missing) == 0 {
			t.Errorf("%s as JSON names nobody who is missing: %v", command, found)
		}
	}
	out, _ := app.Run(clitest.ExitOK, "status")
	clitest.Has(t, out, "a part of the application does not answer: worker worker-1", "more may wait")
}

func TestAddressShowsWhyItFailsAndWhatWaits(t *testing.T) {
	virtual.Test(t, testAddressShowsWhyItFailsAndWhatWaits)
}

func testAddressShowsWhyItFailsAndWhatWaits(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText("ada", "one\ntwo")
	app.Fail(clitest.Cart("ada"), "status 500: no such user")
	app.SetState(clitest.Cart("ada"), "total", values.Int, clitest.Encoded(t, values.Int, "12"))
	app.SetState(clitest.Cart("ada"), "photo", "shop/photo", []byte{0xff, 0})
	app.SetState(clitest.Cart("ada"), "secret-key", "shop/key", []byte("xyz"))
	out, _ := app.Run(clitest.ExitOK, "address", "shop/cart/ada")
	clitest.Has(t, out, "shop/cart/ada: failing", "1 attempt: status 500: no such user", "total", "12\n", "base64:/wA=", `"one\ntwo"`, "delayed messages: none",
		"statefun-kafka retry shop/cart/ada --admin "+app.URL, "3 bytes, not shown")
	if strings.Contains(out, "xyz") {
		t.Errorf("a masked state is shown:\n%s", out)
	}
	found := app.RunJSON(clitest.ExitOK, "address", "shop/cart/ada")
	if found["status"] != string(control.StatusFailing) || len(found["state"].([]any)) != 3 || len(found["inputs"].([]any)) != 1 {
		t.Errorf("the address as JSON: %v", found)
	}
}

func TestListsOfAnApplication(t *testing.T) {
	virtual.Test(t, testListsOfAnApplication)
}

func testListsOfAnApplication(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText("ada", "hello")
	for command, wants := range map[string][]string{
		"functions":  {"FUNCTION", "shop/cart", "no endpoint"},
		"workers":    {"worker-0", "0-3", app.URL},
		"partitions": {"running", "names/0@0"},
		"backlog":    {"41 messages wait, 40 of them not read yet", "shop/cart"},
	} {
		out, _ := app.Run(clitest.ExitOK, command)
		clitest.Has(t, out, wants...)
		app.RunJSON(clitest.ExitOK, command)
	}
}

func TestAShellIsToldFunctionsAddressesAndStates(t *testing.T) {
	virtual.Test(t, testAShellIsToldFunctionsAddressesAndStates)
}

func testAShellIsToldFunctionsAddressesAndStates(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SetState(clitest.Cart("ada"), "total", values.Int, nil)
	app.SetState(clitest.Cart("a/b c"), "total", values.Int, nil)
	app.SetState(clitest.Cart("bob\n"), "total", values.Int, nil)
	for typed, wants := range map[string]string{
		"address|":                             "shop/cart/\n:6\n",
		"retry|shop/cart/a":                    "shop/cart/ada\nshop/cart/a/b c\n:4\n",
		"skip|shop/cart/b":                     ":4\n",
		"addresses|--function|":                "shop/cart\n:4\n",
		"state|get|shop/cart/ada|":             "total\n:4\n",
		"addresses|--status|":                  "failing\nwaiting\ncalling\npaused\nidle\n:4\n",
		"functions|--admin|http://x|--output|": ":0\n",
	} {
		args := append([]string{"__complete"}, strings.Split(typed, "|")...)
		out, _ := clitest.Run(t, clitest.ExitOK, args, clitest.WithEnv("STATEFUN_ADMIN", app.URL))
		if out != wants {
			t.Errorf("%s proposes %q, want %q", typed, out, wants)
		}
	}
}

// A shell waits for two seconds. A worker with very many addresses finds some of them by then.
func TestAShellIsToldTheAddressesThatWereFoundInTime(t *testing.T) {
	virtual.Test(t, testAShellIsToldTheAddressesThatWereFoundInTime)
}

func testAShellIsToldTheAddressesThatWereFoundInTime(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	for i := range 100 {
		app.SetState(clitest.Cart(fmt.Sprint("user-", i)), "total", values.Int, nil)
	}
	app.Worker.Pause = 100 * time.Millisecond
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"__complete", "address", "shop/cart/user-"}, clitest.WithEnv("STATEFUN_ADMIN", app.URL))
	clitest.Has(t, out, "shop/cart/user-")
}
