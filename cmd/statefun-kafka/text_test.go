package main

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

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

func TestTextOfOthersStaysOnItsLine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"plain \"text\"":             "plain \"text\"",
		"status 500: {\n\t\"a\": 1}": `status 500: { "a": 1}`,
		"clear\x1b[2J it":            `clear\x1b[2J it`,
		"\u202eevil":                 `\u202eevil`,
	} {
		if got := prose(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

func TestATableHasTheReasonOfAFailureFirst(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"call http://127.0.0.1:8000/statefun: status: status 500: no such user": "status: status 500: no such user",
		"call me": "call me",
	} {
		if got := cause(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

func TestTableFitsTheTerminal(t *testing.T) {
	t.Parallel()
	table := newTable("ID", "EMPTY", "N", "WHY")
	table.add("日本語", "", "1", strings.Repeat("because ", 20))
	table.add("ada", "", "20", "so")
	var out bytes.Buffer
	if err := table.printWidth(&out, 40); err != nil {
		t.Fatal(err)
	}
	want := "ID      N   WHY\n" +
		"日本語  1   because because because bec…\n" +
		"ada     20  so\n"
	if out.String() != want {
		t.Errorf("the table is\n%s\nwant\n%s", out.String(), want)
	}
	for line := range strings.Lines(out.String()) {
		if n := cells(strings.TrimSuffix(line, "\n")); n > 40 {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	out.Reset()
	if err := table.printWidth(&out, 0); err != nil {
		t.Fatal(err)
	}
	has(t, out.String(), strings.TrimSpace(strings.Repeat("because ", 20))+"\n")
}

func TestALongIDIsCompleteAndMovesOnlyItsOwnRow(t *testing.T) {
	t.Parallel()
	id := strings.Repeat("x", 100)
	table := newTable("ID", "N")
	table.add(id, "1")
	table.add("ada", "2")
	var out bytes.Buffer
	if err := table.printWidth(&out, 80); err != nil {
		t.Fatal(err)
	}
	has(t, out.String(), id+"  1\n", "ada"+strings.Repeat(" ", alignedCells-1)+"2\n")
}
