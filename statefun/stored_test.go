package statefun_test

import (
	"encoding/json"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// errorOf calls a function with one message.
func errorOf(t *testing.T, m statefun.TypedValue, invoke func(*statefun.Context, statefun.Message) error, states ...statefun.State) error {
	f := statefun.Function{Type: "t/f", States: states, Invoke: invoke}
	return statefuntest.New(t, f).Try(f.Type.At("a"), m)
}

func wantError(t *testing.T, err error, says string) {
	t.Helper()
	if (err == nil) != (says == "") || !strings.Contains(fmt.Sprint(err), says) {
		t.Errorf("the error is %v, want %q", err, says)
	}
}

func TestAStoredValueThatNoFieldTakesFailsTheCall(t *testing.T) {
	type sum struct {
		Cents int64 `json:"amount"`
	}
	sums, raw := statefun.JSON[sum]("t/Sum"), statefun.Bytes("t/Sum")
	value, entries := statefun.ValueOf("v", sums), statefun.MapOf("m", sums)
	for stored, says := range map[string]string{`{"cents":500}`: `the stored key "cents"`, `{"cents":0}`: "", `{"amount":500}`: ""} {
		for _, isMap := range []bool{false, true} {
			f := statefun.Function{Type: "t/f", States: []statefun.State{value, entries}, Invoke: func(ctx *statefun.Context, _ statefun.Message) (err error) {
				if isMap {
					_, _, err = entries.Lookup(ctx, "a")
				} else {
					_, err = value.Get(ctx)
				}
				return err
			}}
			h, at := statefuntest.New(t, f), f.Type.At("a")
			statefuntest.SetState(h, at, statefun.ValueOf("v", raw), []byte(stored))
			statefuntest.SetEntry(h, at, statefun.MapOf("m", raw), "a", []byte(stored))
			wantError(t, h.Try(at, statefun.Bool.Of(true)), says)
		}
		_, err := value.Type().Decode([]byte(stored)) // What only looks at a state loses nothing.
		wantError(t, err, "")
	}
}

// wholeEuros reads 12 as 1200.
type wholeEuros int64

func (e *wholeEuros) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, (*int64)(e))
	*e *= 100
	return err
}

func errorOfStoring[T any](t *testing.T, value T) error {
	state := statefun.ValueOf("v", statefun.JSON[T]("t/V"))
	return errorOf(t, statefun.Bool.Of(true), func(ctx *statefun.Context, _ statefun.Message) error {
		state.Set(ctx, value)
		return nil
	}, state)
}

func TestAStateThatWouldComeBackChangedFailsTheCall(t *testing.T) {
	wantError(t, errorOfStoring(t, wholeEuros(1230)), "wholeEuros the method MarshalJSON")
	wantError(t, errorOfStoring(t, wholeEuros(0)), "")
	wantError(t, errorOfStoring(t, []string{"a", "\xff"}), "[1] is not UTF-8")
}

func TestAMessageThatWouldLoseAValueFailsTheCall(t *testing.T) {
	type payment struct {
		ID    string
		cents int
	}
	payments := statefun.JSON[payment]("t/Lossy")
	_, err := payments.Encode(payment{"a", 5})
	wantError(t, err, "JSON loses the field cents")
	_, err = payments.Encode(payment{ID: "a"})
	wantError(t, err, "")
	_, err = statefun.JSON[[1]big.Int]("t/Big").Encode([1]big.Int{*big.NewInt(5)})
	wantError(t, err, "use the pointer")
	for text, says := range map[string]string{`{"id":"a","cents":5}`: "JSON loses the field cents", `{"id":"a"}`: ""} {
		wantError(t, errorOf(t, statefun.Encoded(payments.Name(), []byte(text)), func(_ *statefun.Context, m statefun.Message) error {
			_, err := payments.From(m)
			return err
		}), says)
	}
}
