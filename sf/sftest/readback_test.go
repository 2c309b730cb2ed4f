package sftest_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

type (
	// Euros reads 12.30 as 1230.
	Euros int64
	// Masked writes no secret.
	Masked struct {
		Secret string `json:"secret"`
	}
	Level    int
	Currency int
	// Lenient also reads a text.
	Lenient struct {
		At    time.Time `json:"at"`
		Lines []int     `json:"lines,omitzero"`
		More  any       `json:"more"`
	}
	Decimal struct{ text string }
)

func (e *Euros) UnmarshalJSON(text []byte) error {
	euros, err := strconv.ParseFloat(string(text), 64)
	*e = Euros(euros * 100)
	return err
}

func (Masked) MarshalJSON() ([]byte, error)    { return []byte(`{"secret":"***"}`), nil }
func (Level) MarshalJSON() ([]byte, error)     { return []byte(`"gold"`), nil }
func (*Currency) MarshalText() ([]byte, error) { return []byte("EUR"), nil }
func (c *Currency) UnmarshalText([]byte) error { *c = 978; return nil }
func (d Decimal) MarshalJSON() ([]byte, error) { return []byte("0" + d.text), nil }

func (d *Decimal) UnmarshalJSON(text []byte) error {
	if string(text) != "null" {
		d.text = strings.TrimPrefix(string(text), "0")
	}
	return nil
}

func (l *Lenient) UnmarshalJSON(text []byte) error {
	type plain Lenient
	if text[0] == '"' {
		return l.At.UnmarshalJSON(text)
	}
	return json.Unmarshal(text, (*plain)(l))
}

// Boxed has both methods, which hide its value.
type Boxed[V any] struct{ value V }

func (b Boxed[V]) MarshalJSON() ([]byte, error)     { return json.Marshal(b.value) }
func (b *Boxed[V]) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &b.value) }

type Door struct {
	Waiting Boxed[sf.Reply[string]] `state:"waiting"`
}

func (d *Door) Knock(_ *sf.Context, _ Order, reply sf.Reply[string]) error {
	d.Waiting.value = reply
	return nil
}

func (d *Door) Open(ctx *sf.Context, _ Other) error {
	d.Waiting.value.Send(ctx, "come in")
	return nil
}

func TestAReplyMayBeStoredByATypeWithItsOwnEncoding(t *testing.T) {
	k := sftest.New(t, sf.New("shop", sf.Func("door", Door{}, sf.Web[Order]{}, sf.Web[Other]{})))
	call := k.Post("door", "a", Order{})
	k.Post("door", "a", Other{})
	if call.Status != 200 {
		t.Errorf("the caller gets %d %s", call.Status, call.Body)
	}
}

type Wrapped[V any] struct {
	Value V `json:"value"`
}

func (Wrapped[V]) TypeName() string { return "shop/Wrapped" }

// A Keeper puts its value into a state, a map or a timer.
type Keeper[V any] struct {
	Value V                    `state:"-"`
	Plain *Wrapped[V]          `state:"plain"`
	Many  sf.Map[string, *[]V] `state:"many"`
	Later sf.Timer[Wrapped[V]] `timer:"later"`
}

func (*Keeper[V]) Wake(*sf.Context, Wrapped[V]) error { return nil }

func (k *Keeper[V]) Keep(ctx *sf.Context, where string) error {
	switch where {
	case "state":
		k.Plain = &Wrapped[V]{k.Value}
	case "map":
		k.Many.Set(ctx, "a", &[]V{k.Value})
	default:
		k.Later.After(ctx, time.Hour, Wrapped[V]{k.Value})
	}
	return nil
}

func expectKept[V any](t *testing.T, value V, lack string) {
	t.Helper()
	for _, where := range []string{"state", "map", "timer"} {
		app := sf.New("shop", sf.Func("keeper", Keeper[V]{Value: value}, sf.In[string]{Topic: "places"}), sf.Options{BacklogOrder: sf.ByArrival})
		got := strings.Join(failuresOf(app, func(k *sftest.Kit) { k.Produce("places", "a", where) }), "\n")
		if !strings.Contains(got, lack) || lack == "" && got != "" {
			t.Errorf("%T in a %s: the failures are %q, want %q", value, where, got, lack)
		}
	}
}

func TestAValueWithHalfAnEncodingReadsBackOrIsRefused(t *testing.T) {
	expectKept(t, Euros(1230), "Euros the method MarshalJSON")
	expectKept(t, Masked{"1234"}, "Masked the method UnmarshalJSON")
	expectKept(t, Level(1), "Level the method UnmarshalJSON")
	expectKept(t, map[Currency]int{1: 5}, "Currency the method MarshalText with a value receiver")
	expectKept(t, map[Currency]int{978: 5}, "")
	expectKept(t, Euros(0), "")
	expectKept(t, Lenient{time.Date(2027, 1, 5, 9, 0, 0, 0, time.FixedZone("CET", 3600)), []int{}, map[string]any{"a": []any{1}}}, "")
	expectKept(t, Boxed[Euros]{1230}, "Euros the method MarshalJSON")
	expectKept(t, Boxed[Lenient]{}, "")
}

type Offer struct {
	Price Decimal         `json:"price"`
	Fees  []Decimal       `json:"fees"`
	Tip   Decimal         `json:"tip,omitzero"`
	Extra json.RawMessage `json:"extra"`
}

func TestNullIsInvalidForATypeThatWouldReadItAsZero(t *testing.T) {
	k := sftest.New(t, sf.New("shop", sf.Func("offer", Takes[Offer]{}, sf.In[Offer]{Topic: "offers"})))
	for members, says := range map[string]string{
		`"price":0.5,"fees":[0.5]`:      "",
		`"price":null,"fees":[]`:        "field price: it is null",
		`"price":0.5,"fees":[0.5,null]`: "field fees[1]: it is null",
	} {
		k.Produce("offers", "a", fmt.Sprintf(`{%s,"tip":null,"extra":null}`, members))
		if letters := k.DeadLetters(); len(letters) != min(len(says), 1) || says != "" && !strings.Contains(letters[0].Reason, says) {
			t.Errorf("%s: the dead letters are %v", members, letters)
		}
	}
}
