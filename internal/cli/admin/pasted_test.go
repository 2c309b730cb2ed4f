package admin_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// pasted is what a program gets as its argument when a word of an output is pasted into bash.
func pasted(t *testing.T, word string) string {
	t.Helper()
	out, err := exec.Command("bash", "-c", "LC_ALL=C.UTF-8; printf %s "+word).Output()
	if err != nil {
		t.Fatalf("bash does not take %s: %v", word, err)
	}
	return string(out)
}

// Avro keys have zero bytes, where a shell ends the argument: the address before them is another one.
func TestAnAddressAsPrintedIsTheSameAddress(t *testing.T) {
	virtual.Test(t, testAnAddressAsPrintedIsTheSameAddress)
}

func testAnAddressAsPrintedIsTheSameAddress(t *testing.T) {
	const id = "\x00\x00\x00\x00\x07abc"
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText("", "of another address")
	app.SendText(id, "hello")
	app.Fail(clitest.Cart(id), "status 500: no such user")
	out, _ := app.Run(clitest.ExitOK, "addresses", "--status", "failing")
	_, row, _ := strings.Cut(out, "\n")
	word, _, _ := strings.Cut(row, " ")
	out, _ = app.Run(clitest.ExitOK, "address", pasted(t, word))
	clitest.Has(t, out, "no such user", "statefun-kafka skip "+word)
	app.Run(clitest.ExitOK, "skip", "--yes", pasted(t, word))
	if made := app.Changes(); len(made) != 1 || made[0].Change.Action != control.ActionSkip || made[0].Address != clitest.Cart(id) {
		t.Errorf("%s, as printed, changes %+v", word, made)
	}
}

func TestATableCutsAnEndlessID(t *testing.T) {
	virtual.Test(t, testATableCutsAnEndlessID)
}

func testATableCutsAnEndlessID(t *testing.T) {
	id := strings.Repeat("x", 100_000)
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText(id, "hello")
	app.SendText("ada", "hello")
	out, _ := app.Run(clitest.ExitOK, "addresses")
	if len(out) > 2000 {
		t.Errorf("two addresses take %d bytes", len(out))
	}
	clitest.Has(t, out, "…(100010 bytes, whole in --output json)", "shop/cart/ada")
	if listed := app.RunJSON(clitest.ExitOK, "addresses")["addresses"].([]any); listed[1].(map[string]any)["id"] != id {
		t.Error("the id is not whole in JSON")
	}
}

// strange are ids that users have, or that somebody sends to make trouble.
var strange = []string{
	"ada", "Ada Lovelace", "user/7/cart", "100%", "50%25", "ä ö ü", "日本語", "a\nb", "a\tb", "it's", `back\slash`, "$HOME `id` $(id)", "~", "#1", "",
	".", "..", "\x1b[2J", "\u202egnp.exe", "🛒", "?x=1&y=2", "a=b", "-y", "*", "!!",
}

func TestAShellReadsWhatWasPrinted(t *testing.T) {
	t.Parallel()
	for _, text := range strange {
		word := wording.ShellWord(text)
		if !wording.Printable(word) {
			t.Errorf("%q is printed as %q", text, word)
		}
		out, err := exec.Command("bash", "-c", "LC_ALL=C.UTF-8; printf %s "+word).Output()
		if err != nil || string(out) != text {
			t.Errorf("%q is printed as %s, which a shell reads as %q (%v)", text, word, out, err)
		}
	}
}
