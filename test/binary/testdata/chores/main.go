// Command chores has steps that take long, fail or crash. They note their events in files of the working
// folder, and wait for the files that a test writes there. The variable VERSION chooses the code.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/worker"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

var version = os.Getenv("VERSION")

func note(file string, event ...any) {
	f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close()
	fmt.Fprintln(f, event...)
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func awaitFile(ctx context.Context, file string) error {
	for ctx.Err() == nil && !exists(file) {
		time.Sleep(20 * time.Millisecond)
	}
	return ctx.Err()
}

type Job struct {
	Do string `json:"do"`
}

type Approval struct{}

type Entry struct {
	Run  string `json:"run"`
	Text string `json:"text"`
}

// A Chore does what its Job names, and publishes how that has ended. Most steps get the id of the run.
type Chore struct {
	Note     workflow.Action[Entry]        `step:"note,attempts=1"`
	Hold     workflow.Action[string]       `step:"hold,attempts=1"`
	Mail     workflow.Action[string]       `step:"mail,attempts=1,concurrent=1"`
	Read     workflow.Action[string]       `step:"read,concurrent=1"`
	Train    workflow.Action[string]       `step:"train,attempts=1,concurrent=1,cancellable"`
	Book     workflow.Action[string]       `step:"book,attempts=2,timeout=100ms,pause=10ms"`
	Crash    workflow.Action[string]       `step:"crash,attempts=1,losses=2"`
	LogIn    workflow.Action[string]       `step:"log-in,attempts=1000,longestPause=1s"`
	Query    workflow.Action[string]       `step:"query,attempts=1"`
	Parse    workflow.Action[string]       `step:"parse,attempts=1000,longestPause=1s"`
	Pay      workflow.Action[Entry]        `step:"pay"`
	Tick     workflow.Step[string, bool]   `step:"tick"`
	Choose   workflow.Step[string, string] `step:"choose"`
	Approval workflow.Signal[Approval]
	Out      workflow.Out[string] `topic:"out"`
}

func (c *Chore) Run(ctx *workflow.Context, job Job) error {
	if err := c.do(ctx, job.Do); err != nil {
		return errors.Join(c.Out.Publish(ctx.WithoutCancel(), "failed"), fmt.Errorf("%s: %w", job.Do, err))
	}
	return c.Out.Publish(ctx, "done")
}

func (c *Chore) do(ctx *workflow.Context, job string) (err error) {
	id := ctx.ID()
	if step, is := map[string]workflow.Action[string]{
		"hold": c.Hold, "train": c.Train, "book": c.Book, "crash": c.Crash, "log in": c.LogIn, "query": c.Query, "parse": c.Parse,
	}[job]; is {
		ctx.Undo(step, func(ctx *workflow.Context) error { return c.Note.Run(ctx, Entry{id, "undone"}) })
		return step.Run(ctx, id)
	}
	switch job {
	case "mail":
		var mails []*workflow.Future[workflow.Done]
		for range 5 {
			mails = append(mails, c.Mail.Start(ctx, id))
		}
		_, err = workflow.All(ctx, mails...)
	case "read":
		tenant, _, _ := strings.Cut(id, "-")
		return c.Read.Share(tenant).Run(ctx, tenant)
	case "tick":
		for isOver := false; !isOver && err == nil; {
			isOver, err = c.Tick.Run(ctx, id)
		}
	case "choose":
		amount, err := c.Choose.Run(ctx, id)
		return errors.Join(err, c.Pay.Run(ctx, Entry{id + ".paid", amount}))
	case "approve":
		if err = c.Note.Run(ctx, Entry{id, "fee" + version}); err == nil {
			_, err = c.Approval.Receive(ctx)
		}
	case "remind": // It never ends, so a timeout always waits.
		for err == nil {
			short, stop := ctx.WithTimeout(300 * time.Millisecond)
			_, _ = c.Approval.Receive(short)
			stop()
			err = c.Out.Publish(ctx, "timed out")
		}
	default:
		return workflow.NewError("Declined", "the card is declined")
	}
	return err
}

func hold(_ context.Context, run string) error {
	note(run, "begin", os.Getpid())
	return awaitFile(context.Background(), "allowed")
}

func train(ctx context.Context, run string) error {
	note(run, "begin")
	if err := awaitFile(ctx, run+".allowed"); err != nil {
		time.Sleep(300 * time.Millisecond) // Nothing may overtake this clean-up.
		note(run, "stopped")
		return err
	}
	note(run, "end")
	return nil
}

// book is slower than its timeout, and cannot be interrupted.
func book(ctx context.Context, run string) error {
	note(run, "begin")
	<-ctx.Done()
	time.Sleep(700 * time.Millisecond)
	note(run, "booked")
	return ctx.Err()
}

func chores() Chore {
	wrongPassword := func(context.Context, string) error { return errors.New("the password is wrong") }
	return Chore{
		Hold: workflow.Act(hold), Mail: workflow.Act(hold), Train: workflow.Act(train), Book: workflow.Act(book),
		LogIn: workflow.Act(wrongPassword), Query: workflow.Act(wrongPassword),
		Parse: workflow.Act(func(context.Context, string) error { panic("no JSON") }),
		Note:  workflow.Act(func(_ context.Context, e Entry) error { note(e.Run, e.Text); return nil }),
		Pay:   workflow.Act(func(ctx context.Context, e Entry) error { note(e.Run, e.Text, workflow.Key(ctx)); return nil }),
		Read: workflow.Act(func(ctx context.Context, tenant string) error {
			note("reads", tenant)
			return awaitFile(ctx, "reads.allowed")
		}),
		Crash: workflow.Act(func(_ context.Context, run string) error {
			note(run, "begin")
			return syscall.Kill(os.Getpid(), syscall.SIGKILL)
		}),
		Tick: workflow.Do(func(_ context.Context, run string) (bool, error) {
			note(run, os.Getpid())
			time.Sleep(100 * time.Millisecond)
			return exists("allowed"), nil
		}),
		Choose: workflow.Do(func(ctx context.Context, run string) (string, error) {
			err, amount := hold(ctx, run), fmt.Sprint(os.Getpid())
			note(run, "chosen")
			return amount, err
		}),
	}
}

// A WholeClaim is the Claim of the first version, which refunds everything.
type WholeClaim struct{}

func (WholeClaim) TypeName() string { return "shop/Claim" }

type Claim struct {
	Cents int `json:"cents,omitzero"`
}

// A Desk passes a claim on to a Refund.
type Desk[C any] struct {
	Refund workflow.Child[Refund[C], C, string]
}

func (d *Desk[C]) Run(ctx *workflow.Context, claim C) (string, error) {
	return d.Refund.Run(ctx, ctx.ID(), claim)
}

type Refund[C any] struct {
	Transfer workflow.Step[C, string] `step:"transfer,attempts=1"`
}

func (r *Refund[C]) Run(ctx *workflow.Context, claim C) (string, error) {
	return r.Transfer.Run(ctx, claim)
}

func refunds[C any](version int) []sf.Part {
	transfer := workflow.Do(func(_ context.Context, claim C) (string, error) { return fmt.Sprintf("paid %+v", claim), nil })
	return []sf.Part{
		workflow.Func("desk", Desk[C]{}, workflow.Web(), workflow.Version(version)),
		workflow.Func("refund", Refund[C]{transfer}, workflow.Web(), workflow.Version(version)),
	}
}

// serveBuffered has a middleware that reads each answer before it passes the answer on.
func serveBuffered(app *sf.App, address string) error {
	handler, _, err := app.Handler(context.Background())
	if err != nil {
		return err
	}
	return http.ListenAndServe(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, r)
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w)
	}))
}

func main() {
	parts := refunds[WholeClaim](1)
	if version == "2" {
		parts = refunds[Claim](2)
	}
	chore := workflow.Func("chore", chores(), sf.In[Job]{Topic: "errands"}, sf.In[Approval]{Topic: "bookings"}, workflow.Web())
	app := sf.New("shop", append(parts, chore, sf.Options{BacklogOrder: sf.ByArrival})...)
	if len(os.Args) == 3 && os.Args[1] == "buffered" {
		log.Fatal(serveBuffered(app, os.Args[2]))
	}
	worker.Main(app)
}
