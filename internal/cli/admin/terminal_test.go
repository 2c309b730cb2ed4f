//go:build linux

package admin_test

import (
	"fmt"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// openTerminal returns both ends of a new terminal: that of the person and that of the program.
func openTerminal(t *testing.T) (person, program *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { person.Close() })
	fd := int(person.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { program.Close() })
	return person, program
}

// answerQuestion runs a command on a terminal. When it has asked, meanwhile runs, and then the answer is typed.
func answerQuestion(t *testing.T, args []string, question string, meanwhile func(), answer string) (stderr string, code int) {
	t.Helper()
	person, terminal := openTerminal(t)
	c := clitest.Start(t, args, func(p *cli.Program) { p.In = terminal })
	c.Err.Await(t, question+`\nDo it\? \[y/N\] `)
	meanwhile()
	if _, err := io.WriteString(person, answer); err != nil {
		t.Fatal(err)
	}
	return c.Err.String(), c.Wait(t)
}

func TestOnATerminalAChangeIsShownAndAskedFor(t *testing.T) {
	virtual.Test(t, testOnATerminalAChangeIsShownAndAskedFor)
}

func testOnATerminalAChangeIsShownAndAskedFor(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.SetState(clitest.Cart("ada"), "total", values.Int, clitest.Encoded(t, values.Int, "12"))
	ask := func(answer string, meanwhile func()) (string, int) {
		return answerQuestion(t, []string{"state", "set", "shop/cart/ada", "total", "13", "--admin", app.URL},
			`now: 12  \(io.statefun.types/int\)\n  new: 13  \(io.statefun.types/int\)`, meanwhile, answer)
	}
	unchanged := func() {
		if len(app.Changes()) > 0 {
			t.Error("the change was made before the answer")
		}
	}
	for _, no := range []string{"n\n", "\n", "x\n", "\x04"} { // the last one is Ctrl-D
		if stderr, code := ask(no, unchanged); code != clitest.ExitFailure {
			t.Errorf("after %q the command ends with %d: %s", no, code, stderr)
		}
	}
	if stderr, code := ask("y\n", func() { app.SetState(clitest.Cart("ada"), "total", values.Int, clitest.Encoded(t, values.Int, "99")) }); code != clitest.ExitConflict {
		t.Errorf("a value that was changed after it was shown is overwritten: %d, %s", code, stderr)
	}
	app.SetState(clitest.Cart("ada"), "total", values.Int, clitest.Encoded(t, values.Int, "12"))
	if stderr, code := ask("y\n", unchanged); code != clitest.ExitOK {
		t.Errorf("after a yes the command ends with %d: %s", code, stderr)
	}
	if made := app.Changes(); len(made) != 1 || made[0].Change.Action != control.ActionSetState {
		t.Errorf("the changes are %v, want one", made)
	}
}

func TestOnlyTheMessageThatWasShownIsSkipped(t *testing.T) {
	t.Parallel()
	app := clitest.ServeApplication(t, access.Config{})
	app.SendText("ada", "bad")
	app.SendText("ada", "good")
	goesOn := func() { app.Run(clitest.ExitOK, "skip", "shop/cart/ada", "--yes") }
	skip := []string{"skip", "shop/cart/ada", "--admin", app.URL}
	if stderr, code := answerQuestion(t, skip, `\n  bad  \(io.statefun.types/string\)`, goesOn, "y\n"); code != clitest.ExitConflict {
		t.Errorf("the command ends with %d: %s", code, stderr)
	}
	out, _ := app.Run(clitest.ExitOK, "address", "shop/cart/ada")
	clitest.Has(t, out, "waiting messages: 1", "good")
	if stderr, code := answerQuestion(t, skip, `\n  good  .*`, func() {}, "y\n"); code != clitest.ExitOK {
		t.Errorf("the command ends with %d: %s", code, stderr)
	}
}

func TestATerminalGetsTablesOfItsWidth(t *testing.T) {
	t.Parallel()
	_, terminal := openTerminal(t)
	if err := unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: 66, Row: 20}); err != nil {
		t.Fatal(err)
	}
	if got := cli.TerminalColumns(terminal); got != 66 {
		t.Errorf("the terminal has %d columns, not 66", got)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if got := cli.TerminalColumns(null); got != 0 {
		t.Errorf("%s is a terminal of %d columns", os.DevNull, got)
	}
}

func TestOnlyWhatWasAskedAboutIsChanged(t *testing.T) {
	virtual.Test(t, testOnlyWhatWasAskedAboutIsChanged)
}

func testOnlyWhatWasAskedAboutIsChanged(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	for _, id := range []string{"ada", "bob", "eve"} {
		app.SendText(id, "hello")
	}
	app.Fail(clitest.Cart("ada"), "it is broken")
	app.Fail(clitest.Cart("bob"), "it is broken")
	args := []string{"skip", "--function", "shop/cart", "--admin", app.URL}
	fails := func() { app.Fail(clitest.Cart("eve"), "it is broken too") }
	stderr, code := answerQuestion(t, args, `skip a message of 2 addresses\n  shop/cart/ada\n  shop/cart/bob`, fails, "y\n")
	if made := app.Changes(); code != clitest.ExitOK || len(made) != 2 {
		t.Errorf("the command ends with %d and has made %v: %s", code, made, stderr)
	}
	question := `skip a message of 1 address; 2 more cannot be changed, such as shop/cart/\w+: .*\n  shop/cart/eve`
	if _, code := answerQuestion(t, args, question, func() {}, "n\n"); code != clitest.ExitFailure || len(app.Changes()) != 2 {
		t.Errorf("after a no the command ends with %d", code)
	}
}
