// Command store has two releases of a workflow, of which $VERSION chooses one. The second release
// charges a fee, takes a further step, and has new fields in the value and in the result of a step.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/worker"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type (
	Item struct {
		Cents int64 `json:"cents"`
		// Waits says that the order ends only with its parcel, and Expires that it has no time to wait.
		Waits   bool `json:"waits"`
		Expires bool `json:"expires"`
	}
	Shipped struct{}

	Payment struct {
		Order string `json:"order"`
		Cents int64  `json:"cents"`
	}
	PaymentWithFee struct {
		Payment
		Fee int64 `json:"fee,omitzero"`
	}
	Booking struct {
		Order string `json:"order"`
	}
	BookingWithKey struct {
		Booking
		Key string `json:"key,omitzero"`
	}
)

var errDeclined = workflow.NewError("Declined", "the card is declined")

func post(ctx context.Context, path string, value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("BANK_URL")+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Idempotency-Key", workflow.Key(ctx))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	switch response.StatusCode {
	case http.StatusCreated:
		return nil
	case http.StatusPaymentRequired:
		return errDeclined
	}
	return errors.New(response.Status)
}

func posts[T any](path string) workflow.Action[T] {
	return workflow.Act(func(ctx context.Context, value T) error { return post(ctx, path, value) })
}

// Stock counts the pieces that orders hold.
type Stock struct {
	Held int64          `state:"held"`
	Log  sf.Out[string] `topic:"${FORM}-log"`
}

type (
	Reserve struct{}
	Release struct{}
)

func (s *Stock) Reserve(ctx *sf.Context, _ Reserve) (bool, error) {
	s.Held++
	s.Log.Publish(ctx, fmt.Sprint(s.Held))
	return true, nil
}

func (s *Stock) Release(ctx *sf.Context, _ Release) error {
	s.Held--
	s.Log.Publish(ctx, fmt.Sprint(s.Held))
	return nil
}

// An order has the fields that both releases share. P is the payment, and B the booking.
type order[P, B any] struct {
	reserve workflow.Call[Stock, Reserve, bool]
	release workflow.To[Stock, Release]
	charge  workflow.Step[P, B]
	refund  workflow.Action[P]
	shipped workflow.Signal[Shipped]
	confirm workflow.Action[B]
	log     workflow.Out[string]
}

// place writes a record at its beginning and one at its end. Last may take a further step.
func (o order[P, B]) place(ctx *workflow.Context, item Item, version int, payment P, last func() error) (err error) {
	note := func(ctx *workflow.Context, what string) error {
		return o.log.Publish(ctx, fmt.Sprintf("%s on version %d", what, version))
	}
	ctx.Undo(nil, func(ctx *workflow.Context) error {
		for name, cause := range map[string]error{"declined": errDeclined, "expired": workflow.ErrTimeout, "cancelled": workflow.ErrCancelled} {
			if errors.Is(err, cause) {
				return note(ctx, name)
			}
		}
		return note(ctx, err.Error())
	})
	if err := note(ctx, "begun"); err != nil {
		return err
	}
	ctx.Undo(o.reserve, func(ctx *workflow.Context) error { return o.release.Send(ctx, "stock", Release{}) })
	if _, err := o.reserve.Run(ctx, "stock", Reserve{}); err != nil {
		return err
	}
	ctx.Undo(o.charge, func(ctx *workflow.Context) error { return o.refund.Run(ctx, payment) })
	booking, err := o.charge.Run(ctx, payment)
	if err != nil {
		return fmt.Errorf("charge the card: %w", err)
	}
	if err := o.confirm.Run(ctx, booking); err != nil {
		return err
	}
	if item.Waits {
		patience := time.Hour
		if item.Expires {
			patience = 500 * time.Millisecond
		}
		inTime, stop := ctx.WithTimeout(patience)
		defer stop()
		if _, err := o.shipped.Receive(inTime); err != nil {
			return err
		}
	}
	if err := last(); err != nil {
		return err
	}
	return note(ctx, "paid")
}

func nothing() error { return nil }

type First struct {
	Reserve workflow.Call[Stock, Reserve, bool]
	Release workflow.To[Stock, Release]
	Charge  workflow.Step[Payment, Booking] `step:"charge,attempts=50,pause=50ms,longestPause=200ms"`
	Refund  workflow.Action[Payment]        `step:"refund,attempts=50,pause=50ms,longestPause=200ms"`
	Shipped workflow.Signal[Shipped]
	Confirm workflow.Action[Booking] `step:"confirm,attempts=50,pause=50ms,longestPause=200ms"`
	Log     workflow.Out[string]     `topic:"${FORM}-log"`
}

func (f *First) Run(ctx *workflow.Context, item Item) error {
	shared := order[Payment, Booking]{f.Reserve, f.Release, f.Charge, f.Refund, f.Shipped, f.Confirm, f.Log}
	return shared.place(ctx, item, 1, Payment{ctx.ID(), item.Cents}, nothing)
}

type Second struct {
	Reserve workflow.Call[Stock, Reserve, bool]
	Release workflow.To[Stock, Release]
	Charge  workflow.Step[PaymentWithFee, BookingWithKey] `step:"charge,attempts=50,pause=50ms,longestPause=200ms"`
	Refund  workflow.Action[PaymentWithFee]               `step:"refund,attempts=50,pause=50ms,longestPause=200ms"`
	Shipped workflow.Signal[Shipped]
	Confirm workflow.Action[BookingWithKey] `step:"confirm,attempts=50,pause=50ms,longestPause=200ms"`
	Thank   workflow.Action[Booking]        `step:"thank,attempts=50,pause=50ms,longestPause=200ms"`
	Log     workflow.Out[string]            `topic:"${FORM}-log"`
}

func (s *Second) shared() order[PaymentWithFee, BookingWithKey] {
	return order[PaymentWithFee, BookingWithKey]{s.Reserve, s.Release, s.Charge, s.Refund, s.Shipped, s.Confirm, s.Log}
}

func (s *Second) Run(ctx *workflow.Context, item Item) error {
	thank := func() error { return s.Thank.Run(ctx, Booking{ctx.ID()}) }
	return s.shared().place(ctx, item, 2, PaymentWithFee{Payment{ctx.ID(), item.Cents}, 1}, thank)
}

func (s *Second) run1(ctx *workflow.Context, item Item) error {
	return s.shared().place(ctx, item, 1, PaymentWithFee{Payment: Payment{ctx.ID(), item.Cents}}, nothing)
}

func main() {
	inputs := []sf.Input{
		sf.In[Item]{Topic: "${FORM}-orders"}, sf.In[Shipped]{Topic: "${FORM}-parcels"}, sf.In[workflow.Cancel]{Topic: "${FORM}-cancels"},
	}
	release := workflow.Func("order", First{
		Charge: workflow.Do(func(ctx context.Context, p Payment) (Booking, error) {
			return Booking{p.Order}, post(ctx, "/charge", p)
		}),
		Refund: posts[Payment]("/refund"), Confirm: posts[Booking]("/confirm"),
	}, inputs...)
	if os.Getenv("VERSION") == "2" {
		release = workflow.Func("order", Second{
			Charge: workflow.Do(func(ctx context.Context, p PaymentWithFee) (BookingWithKey, error) {
				return BookingWithKey{Booking{p.Order}, workflow.Key(ctx)}, post(ctx, "/charge", p)
			}),
			Refund: posts[PaymentWithFee]("/refund"), Confirm: posts[BookingWithKey]("/confirm"), Thank: posts[Booking]("/thank"),
		}, append(inputs, workflow.Version(2), workflow.Earlier(1, (*Second).run1))...)
	}
	worker.Main(sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival}, release, sf.Func("stock", Stock{})))
}
