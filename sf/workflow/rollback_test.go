package workflow_test

import (
	"strings"
	"testing"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// A sparse is a newer narrow whose JSON is shorter, although it has one more field.
type sparse struct {
	Order string `json:"order,omitzero"`
	Cents int    `json:"cents"`
	Tip   int    `json:"tip"`
}

func (sparse) TypeName() string { return "lab/Payment" }

func TestARunLosesAnUnknownFieldAlsoIfOlderCodeWritesMoreBytes(t *testing.T) {
	t.Setenv("STATEFUN_REMOVED_KEYS", "tip,note")
	var passed []string
	value := sparse{Cents: 5, Tip: 1}
	k := sftest.New(t, courier(0, value, &passed))
	k.Produce("starts", "a", value)
	k.Deploy(courier(0, narrow{}, &passed))
	k.Advance(time.Hour)
	k.Deploy(courier(0, value, &passed))
	k.Advance(time.Hour)
	equal(t, []any{k.Status("courier", "a").State, passed}, []any{"done", []string{"[{ 5} { 5}]"}})
}

func TestOlderCodeSaysThatTheRetryOfANewerRunHasToBeRepeated(t *testing.T) {
	charge := func(f *Flow, ctx *workflow.Context) (string, error) { return "", f.do(ctx, "charge", "") }
	l := newLab(t, charge)
	l.Deploy(l.app(charge, workflow.Version(2)))
	l.down["charge"] = errDeclined
	l.start()
	l.Deploy(l.app(charge))
	err := l.Retry("flow", "a")
	expectError(t, err, "retry it again when all servers have the run's code: it has version 2, and this code has version 1")
	equal(t, strings.Contains(err.Error(), wire.WaitsForNewer), false)
	l.Deploy(l.app(charge, workflow.Version(2)))
	delete(l.down, "charge")
	l.retry(sftest.RetryOptions{})
	l.expect("done", "charge,charge")
}
