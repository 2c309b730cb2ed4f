package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// Line is what a Cart stores in each kind of state.
type Line struct {
	Name  string         `json:"name"`
	Cents int64          `json:"cents"`
	At    time.Time      `json:"at"`
	Wait  time.Duration  `json:"wait"`
	Photo []byte         `json:"photo"`
	Sizes map[int]string `json:"sizes"`
}

// Reminder is the message of a timer.
type Reminder struct {
	Line Line `json:"line"`
}

// Cart says what it has, and then stores its message.
type Cart struct {
	Visits  int64                 `state:"visits"`
	Name    string                `state:"name"`
	Last    *Line                 `state:"last"`
	Lines   []Line                `state:"lines"`
	Brief   string                `state:"brief,expireAfterWrite=2m"`
	Archive sf.Lazy[*Line]        `state:"archive"`
	ByName  sf.Map[string, *Line] `state:"byName"`
	Remind  sf.Timer[Reminder]    `timer:"remind"`
	Output  sf.Out[string]        `topic:"output"`
}

func (c *Cart) Add(ctx *sf.Context, name string) error {
	archived, err := c.Archive.Get(ctx)
	if err != nil {
		return err
	}
	entry, err := c.ByName.Get(ctx, c.Name)
	if err != nil {
		return err
	}
	c.Output.Publish(ctx, fmt.Sprintf("%d [%s] [%s] %v %v %v %v", c.Visits, c.Name, c.Brief, c.Last, c.Lines, archived, entry))
	line := func() *Line {
		return &Line{name, 1<<63 - 1, time.Date(2026, 1, 31, 10, 0, 4, 120, time.UTC), time.Second, []byte{0, 255}, map[int]string{7: "M"}}
	}
	c.Visits, c.Name, c.Brief, c.Last, c.Lines = c.Visits+1, name, name, line(), append(c.Lines, *line())
	c.Archive.Set(ctx, line())
	c.ByName.Set(ctx, name, line())
	if c.Visits == 1 {
		c.Remind.After(ctx, soon, Reminder{*line()})
	}
	return nil
}

func (c *Cart) Reminded(ctx *sf.Context, r Reminder) error {
	c.Output.Publish(ctx, fmt.Sprint("reminded of ", r.Line))
	return nil
}

// Claim starts a Refund.
type Claim struct {
	Story string `json:"story"`
}

// Approval is the signal of a Refund.
type Approval struct {
	By string `json:"by"`
}

// Refund has finished one step when the recording ends. Its story says what it waits for then.
type Refund struct {
	Approval workflow.Signal[Approval]
	Draw     workflow.Step[string, string] `step:"draw"`
	Pay      workflow.Action[string]       `step:"pay"`
	Output   workflow.Out[string]          `topic:"output"`
}

func (r *Refund) Run(ctx *workflow.Context, claim Claim) (string, error) {
	number, err := r.Draw.Run(ctx, claim.Story)
	if err != nil {
		return "", err
	}
	if err := r.Output.Publish(ctx, number); err != nil {
		return "", err
	}
	switch claim.Story {
	case "signal":
		inTime, stop := ctx.WithTimeout(century)
		_, err = r.Approval.Receive(inTime)
		stop()
	case "sleep":
		err = ctx.Sleep(soon)
	default:
		if err = r.Pay.Run(ctx, ctx.ID()); err == nil {
			err = r.Pay.Run(ctx, ctx.ID()+"/later")
		}
	}
	if err != nil {
		return "", err
	}
	return number, r.Output.Publish(ctx, number+" done")
}

// draw would give another number if it ran again.
func draw(context.Context, string) (string, error) { return fmt.Sprint(time.Now().UnixNano()), nil }

var errDeclined = workflow.NewError("Declined", "the bank declines")

func pay(ctx context.Context, id string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("BANK")+"/"+id, nil)
	if err != nil {
		return err
	}
	r.Header.Set("Idempotency-Key", workflow.Key(ctx))
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	switch answer.StatusCode {
	case http.StatusCreated:
		return nil
	case http.StatusPaymentRequired:
		return errDeclined
	}
	return sf.Busy(soon, nil)
}

func init() {
	sfMain = func() {
		sf.Main(sf.New("sf", sf.Options{BacklogOrder: sf.ByArrival},
			sf.Func("cart", Cart{}, sf.In[string]{Topic: "sf-items"}),
			workflow.Func("refund", Refund{Draw: workflow.Do(draw), Pay: workflow.Act(pay)},
				sf.In[Claim]{Topic: "sf-claims"}, sf.In[Approval]{Topic: "sf-approvals"},
				workflow.Keep(century), workflow.KeepFailed(century))))
	}
}
