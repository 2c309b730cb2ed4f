package sftest_test

import (
	"encoding/json"
	"fmt"
	"math/big"
	"net/mail"
	"net/url"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type (
	netSum struct {
		Cents int64 `json:"net_cents"`
	}
	renamedSum struct {
		Cents int64 `json:"amount"`
	}
	droppedSum struct{}
)

func (netSum) TypeName() string          { return "shop/Sum" }
func (renamedSum) TypeName() string      { return "shop/Sum" }
func (droppedSum) TypeName() string      { return "shop/Sum" }
func (droppedSum) RemovedKeys() []string { return []string{"net_cents"} }

// A Vault puts the JSON of a message where its id says, and reads it all again for "read".
type Vault[S any] struct {
	Plain S                  `state:"plain"`
	List  []map[string]*S    `state:"list"`
	Map   sf.Map[string, *S] `state:"map"`
	Later sf.Timer[S]        `timer:"later"`
}

func (v *Vault[S]) Put(ctx *sf.Context, text string) (err error) {
	var sum S
	if text == "read" {
		v.Map.Get(ctx, "a")
		return nil
	}
	switch err = json.Unmarshal([]byte(text), &sum); ctx.ID() {
	case "plain":
		v.Plain = sum
	case "list":
		v.List = []map[string]*S{{"a": &sum}}
	case "map":
		v.Map.Set(ctx, "a", &sum)
	case "timer":
		v.Later.After(ctx, time.Hour, sum)
	}
	return err
}

func (v *Vault[S]) Wake(*sf.Context, S) error { return nil }

func vaultOf[S any]() *sf.App { return sf.New("shop", sf.Func("vault", Vault[S]{}, sf.From[string]{})) }

func TestAStoredValueThatNoFieldTakesFailsTheCall(t *testing.T) {
	for _, place := range []string{"plain", "list", "map", "timer"} {
		try := func(stored string, next *sf.App) []string {
			return failuresOf(vaultOf[netSum](), func(k *sftest.Kit) {
				k.Send("vault", place, stored)
				k.Deploy(next)
				k.Send("vault", place, "read")
				k.Advance(time.Hour)
			})
		}
		t.Run(place, func(t *testing.T) {
			wantFailure(t, try(`{"net_cents":500}`, vaultOf[renamedSum]()), `takes the stored key "net_cents"`)
			wantFailure(t, try(`{"net_cents":500}`, vaultOf[netSum]()), "")
			wantFailure(t, try(`{"net_cents":0}`, vaultOf[renamedSum]()), "")
			wantFailure(t, try(`{"net_cents":500}`, vaultOf[droppedSum]()), "")
			t.Setenv("STATEFUN_REMOVED_KEYS", "net_cents")
			wantFailure(t, try(`{"net_cents":500}`, vaultOf[renamedSum]()), "")
		})
	}
}

// A Payer sends a sum that is still on its way when the next code is deployed.
type Payer[S any] struct {
	Charge sf.Request[S] `service:"bank"`
}

func (p *Payer[S]) Pay(ctx *sf.Context, text string) error {
	var sum S
	err := json.Unmarshal([]byte(text), &sum)
	p.Charge.Send(ctx, sum)
	return err
}

func (*Payer[S]) Paid(*sf.Context, sf.Response[S]) error { return nil }

func payerOf[S any]() *sf.App {
	return sf.New("shop", sf.Service{Name: "bank", URL: "${BANK_URL}"}, sf.Func("payer", Payer[S]{}, sf.From[string]{}))
}

func TestTheRequestInAResponseIsTheOneThatWasSent(t *testing.T) {
	try := func(next *sf.App) []string {
		return failuresOf(payerOf[netSum](), func(k *sftest.Kit) {
			k.Send("payer", "a", `{"net_cents":500}`)
			k.Deploy(next)
			k.Requests("bank")[0].Respond(200, nil)
		})
	}
	wantFailure(t, try(payerOf[netSum]()), "")
	wantFailure(t, try(payerOf[renamedSum]()), `takes the stored key "net_cents"`)
	wantFailure(t, failuresOf(payerOf[Wrapped[Euros]](), func(k *sftest.Kit) { k.Send("payer", "a", `{"value":12.30}`) }), "Euros the method MarshalJSON")
}

// A Delayer keeps its message in a timer for another function.
type Delayer[R, S any] struct {
	Later sf.TimerTo[R, S] `timer:"later"`
}

func (r *Delayer[R, S]) Take(ctx *sf.Context, sum S) error {
	r.Later.After(ctx, "a", time.Hour, sum)
	return nil
}

func TestAWaitingMessageIsCheckedWithoutTheFieldThatHasSentIt(t *testing.T) {
	before := sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival},
		sf.Func("relay", Delayer[Takes[netSum], netSum]{}, sf.In[netSum]{Topic: "sums"}), sf.Func("takes", Takes[netSum]{}))
	wantFailure(t, failuresOf(before, func(k *sftest.Kit) {
		k.Produce("sums", "a", `{"net_cents":500,"of_the_producer":1}`)
		k.Deploy(sf.New("shop", sf.Func("takes", Takes[renamedSum]{}, sf.From[renamedSum]{})))
		k.Advance(time.Hour)
	}), "STATEFUN_REMOVED_KEYS=net_cents")
}

type Billing[S any] struct{}

func (*Billing[S]) Run(*workflow.Context, S) error { return nil }

func TestTheStartInATimerIsChecked(t *testing.T) {
	before := sf.New("shop", sf.Func("delayer", Delayer[Billing[netSum], netSum]{}, sf.From[netSum]{}), workflow.Func("billing", Billing[netSum]{}))
	for says, next := range map[string]sf.Part{
		`takes the stored key "net_cents"`: workflow.Func("billing", Billing[renamedSum]{}, sf.From[renamedSum]{}),
		"":                                 workflow.Func("billing", Billing[droppedSum]{}, sf.From[droppedSum]{}),
	} {
		wantFailure(t, failuresOf(before, func(k *sftest.Kit) {
			k.Send("delayer", "a", netSum{500})
			k.Deploy(sf.New("shop", next))
			k.Advance(time.Hour)
		}), says)
	}
}

type Announcer[V any] struct {
	Out sf.Out[V] `topic:"out"`
}

func (*Announcer[V]) Take(*sf.Context, Order) error { return nil }

func TestAStructOfALibraryIsStoredOrAWayIsNamed(t *testing.T) {
	expectKept(t, mail.Address{Name: "Ada"}, "")
	wantFailure(t, []string{fmt.Sprint(keeping[*url.URL]().Check())}, "declare your own")
	app := sf.New("shop", sf.Func("f", Announcer[map[string]big.Int]{}, sf.From[Order]{}))
	wantFailure(t, []string{fmt.Sprint(app.Check())}, "use the pointer")
}

type Stay struct {
	From  time.Time   `json:"from"`
	Local []time.Time `json:"local,omitzero" zone:"Europe/Berlin"`
}

type Room struct {
	Stays map[string]Stay `state:"stays"`
	Next  *time.Time      `state:"next"`
	Last  Stay            `state:"last"`
}

func (r *Room) Book(_ *sf.Context, s Stay) error {
	r.Stays["a"], r.Last, r.Next = s, s, new(s.From.AddDate(0, 1, 0))
	return nil
}

func rooms() *sf.App { return sf.New("shop", sf.Func("room", Room{}, sf.In[Stay]{Topic: "stays"})) }

func TestATimeWithoutAZoneIsInvalidUnlessItsFieldNamesOne(t *testing.T) {
	k := sftest.New(t, rooms())
	for _, from := range []string{`"2027-03-10T09:00:00"`, `"2027-03-10 09:00"`, `[2027,3,10,9,0]`} {
		k.Produce("stays", "a", `{"from":`+from+`}`)
		letters := k.DeadLetters()
		if len(letters) != 1 {
			t.Fatalf("%s makes the dead letters %v", from, letters)
		}
		wantFailure(t, []string{letters[0].Reason}, "field from: the time has no zone")
	}
	k.Produce("stays", "a", `{"from":"2027-03-10","local":["2027-07-10T09:00:00","2027-07-10T09:00:00Z"]}`)
	got, _ := json.Marshal(sftest.State[Room](k, "a").Last)
	if want := `{"from":"2027-03-10T00:00:00Z","local":["2027-07-10T09:00:00+02:00","2027-07-10T09:00:00Z"]}`; string(got) != want {
		t.Errorf("the room has %s, want %s", got, want)
	}
}

func TestNoTimeGetsTheZoneOfTheMachine(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	defer func(was *time.Location) { time.Local = was }(time.Local)
	time.Local = berlin
	k := sftest.New(t, rooms())
	k.Produce("stays", "a", `{"from":"2027-03-10T09:00:00+01:00"}`)
	room := sftest.State[Room](k, "a")
	for _, at := range []time.Time{*room.Next, room.Last.From.AddDate(0, 1, 0), room.Stays["a"].From.AddDate(0, 1, 0)} {
		if got := at.Format(time.RFC3339); got != "2027-04-10T09:00:00+01:00" {
			t.Errorf("a month later it is %s", got)
		}
	}
	wantWarning(t, clerkThat(func(ctx *sf.Context, c *Clerk) { c.Last = ctx.Time().In(berlin) }), "summer time", func(k *sftest.Kit) {
		k.Post("clerk", "ada", Order{})
	})
}

type Twins struct {
	All     map[string]*netSum `state:"all"`
	Current *netSum            `state:"current"`
}

func (w *Twins) Add(_ *sf.Context, isShared bool) error {
	if w.All["a"], w.Current = new(netSum{1}), new(netSum{1}); isShared {
		w.Current = w.All["a"]
	}
	return nil
}

func TestTwoPointersToOneValueInStatesFailTheTest(t *testing.T) {
	app := sf.New("shop", sf.Func("twins", Twins{}, sf.From[bool]{}))
	wantFailure(t, failuresOf(app, func(k *sftest.Kit) { k.Send("twins", "a", false) }), "")
	wantFailure(t, failuresOf(app, func(k *sftest.Kit) { k.Send("twins", "a", true) }), "two pointers to one netSum")
}

func TestAStateThatCannotCarryAllItsValuesIsRefusedAtTheStart(t *testing.T) {
	wantFailure(t, []string{fmt.Sprint(keeping[uint64]().Check())}, "holds only half")
	wantFailure(t, failuresOf(keeping[*[]uint64](), func(*sftest.Kit) {}), "")
}
