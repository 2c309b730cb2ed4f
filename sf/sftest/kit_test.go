package sftest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

type Order struct {
	Cents int64 `json:"cents"`
}

type Other struct{}

// A Till passes each order through its own topic an hour later.
type Till struct {
	Sum    int64           `state:"sum"`
	Later  sf.Timer[int64] `timer:"later"`
	Booked sf.Out[float64] `topic:"booked"`
}

func (t *Till) Take(ctx *sf.Context, o Order) error {
	t.Later.After(ctx, time.Hour, o.Cents)
	return nil
}

func (t *Till) Book(ctx *sf.Context, cents int64) error {
	t.Booked.Publish(ctx, float64(cents))
	return nil
}

func (t *Till) Add(ctx *sf.Context, cents float64) error {
	t.Sum += int64(cents) * int64(ctx.Time().Hour())
	return nil
}

var app = sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival}, sf.Func("till", Till{}, sf.In[Order]{Topic: "orders"}, sf.In[float64]{Topic: "booked"}))

// The application reads what it publishes, at the time of the timer.
func Example() {
	k := sftest.New(nil, app)
	k.Produce("orders", "ada", Order{Cents: 5})
	k.Advance(3 * time.Hour)
	fmt.Println(sftest.Published[float64](k, "booked"), sftest.State[Till](k, "ada").Sum)
	// Output: [5] 5
}

// A fakeTest keeps its failures.
type fakeTest struct {
	failures []string
	log      string
	cleanup  func()
}

func (*fakeTest) Helper()                      {}
func (f *fakeTest) Logf(text string, a ...any) { f.log += fmt.Sprintf(text, a...) }
func (f *fakeTest) Cleanup(cleanup func())     { f.cleanup = cleanup }
func (f *fakeTest) Errorf(text string, a ...any) {
	f.failures = append(f.failures, fmt.Sprintf(text, a...))
}

func (f *fakeTest) Fatalf(text string, a ...any) {
	f.Errorf(text, a...)
	panic(f)
}

func failuresOf(app *sf.App, test func(*sftest.Kit)) (failures []string) {
	f := &fakeTest{cleanup: func() {}}
	defer func() {
		if value := recover(); value != nil && value != f {
			panic(value)
		}
		f.cleanup()
		failures = f.failures
	}()
	test(sftest.New(f, app))
	return nil
}

// leak returns what a goroutine would keep of its handler.
func leak(k *sftest.Kit) (ctx *sf.Context, till *Till) {
	sftest.Visit(k, "ada", func(c *sf.Context, t *Till) error {
		ctx, till = c, t
		return nil
	})
	return ctx, till
}

func TestMistakesFailTheTestByName(t *testing.T) {
	for text, test := range map[string]func(*sftest.Kit){
		"only [booked orders]":   func(k *sftest.Kit) { k.Produce("order", "ada", Order{}) },
		"not sftest_test.Other":  func(k *sftest.Kit) { k.Produce("orders", "ada", Other{}) },
		"field cents":            func(k *sftest.Kit) { k.Produce("orders", "ada", `{"cents":"many"}`) },
		"the value is null":      func(k *sftest.Kit) { k.Produce("orders", "ada", "null") },
		"has no key":             func(k *sftest.Kit) { k.Produce("orders", "", Order{}) },
		"only to [booked]":       func(k *sftest.Kit) { k.Records("books") },
		"add sf.Web":             func(k *sftest.Kit) { k.Post("till", "ada", Order{}) },
		"only [till]":            func(k *sftest.Kit) { k.Read("til", "ada") },
		"no service":             func(k *sftest.Kit) { k.Requests("bank") },
		"cannot advance by 5ns":  func(k *sftest.Kit) { k.Advance(5) },
		"type shop/Other":        func(k *sftest.Kit) { k.Send("till", "ada", Other{}) },
		"Till.Sum was changed":   func(k *sftest.Kit) { _, till := leak(k); till.Sum++ },
		"wait for its goroutine": func(k *sftest.Kit) { ctx, till := leak(k); till.Booked.Publish(ctx, 1) },
	} {
		if failures := failuresOf(app, test); !slices.ContainsFunc(failures, func(f string) bool { return strings.Contains(f, text) }) {
			t.Errorf("no failure says %q: %q", text, failures)
		}
	}
}

type Relay struct{ Next sf.To[Till, Order] }

func (r *Relay) Pass(ctx *sf.Context, id string) error {
	r.Next.Send(ctx, id, Order{})
	return nil
}

func TestAMessageToTheEmptyIDGetsOneWarning(t *testing.T) {
	f := &fakeTest{}
	k := sftest.New(f, sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival}, sf.Func("relay", Relay{}, sf.In[string]{Topic: "ids"}), sf.Func("till", Till{}, sf.From[float64]{})))
	for i, id := range []string{"ada", "", ""} {
		k.Produce("ids", "main", id)
		if strings.Count(f.log, "the empty id") != min(i, 1) {
			t.Errorf("after message %d, the log is %q", i+1, f.log)
		}
	}
}
