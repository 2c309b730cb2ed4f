//go:build linux

package admin_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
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

func TestAConfirmationInBulkCoversNothingThatWasNotCounted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		giveUp := func(offsets ...int64) {
			for _, offset := range offsets { // The clock of their worker is behind, so that no bound of time could tell them apart.
				app.GiveUp(control.DeadLetter{LetterPosition: control.LetterPosition{Offset: offset}, Time: time.Now().Add(-time.Hour), Function: "shop/cart", Key: "bob"})
			}
		}
		confirm := func(command, question string, meanwhile func(), wantCode, wantChanges int) {
			t.Helper()
			_, code := answerQuestion(t, append(strings.Fields(command), "--admin", app.URL), question, meanwhile, "y\n")
			if made := app.Changes(); code != wantCode || len(made) != wantChanges {
				t.Errorf("%s ends with %d, and the changes are %v", command, code, made)
			}
		}
		giveUp(0, 1)
		confirm("drop --function shop/cart", "drop 2 dead letters", func() { giveUp(2, 3, 4) }, clitest.ExitOK, 2)
		app.SendText("user-1", "hello")
		confirm("pause --prefix user-", `pause 1 address\n  shop/cart/user-1`, func() { app.SendText("user-2", "hello") }, clitest.ExitOK, 3)
		confirm("skip shop/cart/user-2 shop/cart/user-3", `1 more cannot be changed, .*\n  shop/cart/user-2`, func() { app.SendText("user-3", "good") }, clitest.ExitPartial, 4)
	})
}

func TestAValueThatIsWrittenDuringTheQuestionStays(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app, ada, items := recordedShop(t), clitest.Cart("a/da"), mapstate.Type("text", "shop/Item")
		app.SetEntry(clitest.Cart("bob"), "items", items, "soap", []byte("1"))
		for command, write := range map[string]func(){
			"state set shop/cart/eve note mine --type shop/Note": func() { app.SetState(clitest.Cart("eve"), "note", "shop/Note", []byte("theirs")) },
			"state set shop/cart/bob items 1 --key tea":          func() { app.SetEntry(clitest.Cart("bob"), "items", items, "tea", []byte("2")) },
			"state revert shop/cart/a/da --to 42m":               func() { app.SetState(ada, "total", values.Int, clitest.Encoded(t, values.Int, "99")) },
		} {
			args := append(strings.Fields(command), "--admin", app.URL)
			before := len(app.Changes())
			if _, code := answerQuestion(t, args, `new: .*`, write, "y\n"); code != clitest.ExitConflict || len(app.Changes()) != before {
				t.Errorf("%s ends with %d, and the changes are %v", command, code, app.Changes())
			}
			if stderr, code := answerQuestion(t, args, `new: .*(\n.*)*`, func() {}, "y\n"); code != clitest.ExitOK || len(app.Changes()) != before+1 {
				t.Errorf("the second time, %s ends with %d: %s", command, code, stderr)
			}
		}
	})
}

// undivided is a worker whose failing call has several messages.
type undivided struct {
	control.Worker
	skips chan struct{}
}

func (u undivided) Change(_ context.Context, _ protocol.Address, c control.Change) (control.Committed, error) {
	if !c.DryRun {
		u.skips <- struct{}{}
	}
	return control.Committed{}, fmt.Errorf("%w: the failing call has several messages", control.ErrConflict)
}

func TestAConfirmedSkipDividesAFailingCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := &clitest.Application{Application: controltest.New(1), T: t}
		worker := undivided{app.Join("worker-0", 0), make(chan struct{}, 1)}
		app.SendText("ada", "bad")
		args := []string{"skip", "shop/cart/ada", "--admin", clitest.ServeWorker(t, worker, access.Config{})}
		if stderr, code := answerQuestion(t, args, `\n  bad  .*`, func() {}, "y\n"); code != clitest.ExitConflict || len(worker.skips) != 1 {
			t.Errorf("the command ends with %d, after %d skips: %s", code, len(worker.skips), stderr)
		}
	})
}
