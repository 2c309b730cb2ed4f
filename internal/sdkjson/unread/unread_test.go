package unread

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestDropRemovesUnreadKeysAndChangesNothingElse(t *testing.T) {
	for _, c := range []struct{ stored, own, want, dropped string }{
		{`{"b":1.50,"a":"\u0041"}`, `{"a":"A","b":1.5}`, `{"b":1.50,"a":"\u0041"}`, "map[]"},
		{`{"a":1}`, `{"a":1,"added":0}`, `{"a":1}`, "map[]"},
		{`{"n":9007199254740993,"new":1}`, `{"n":9007199254740992}`, `{"n":9007199254740993}`, "map[new:true]"},
		{`{"new":null,"raw":{"z":"<","a":2}}`, `{"raw":{"z":"\u003c","a":2}}`, `{"raw":{"z":"<","a":2}}`, "map[new:false]"},
		{`[{"a":[{"b":1,"new":2}]},null]`, `[{"a":[{"b":1}]},{"a":null}]`, `[{"a":[{"b":1}]},null]`, "map[new:true]"},
		{`{"a":{"b":0,"c":[]},"read":[],"z":[0]}`, `{}`, `{"read":[]}`, "map[a:false z:true]"},
		{`{"set":{"ada":{}},"none":{}}`, `{}`, `{}`, "map[none:false set:true]"},
	} {
		isSame := func(other []byte) bool {
			return bytes.Contains(other, []byte("read")) == strings.Contains(c.stored, "read")
		}
		if got, dropped := Drop([]byte(c.stored), []byte(c.own), isSame); string(got) != c.want || fmt.Sprint(dropped) != c.dropped {
			t.Errorf("beside %s, %s becomes %s without %v, want %s without %s", c.own, c.stored, got, dropped, c.want, c.dropped)
		}
	}
}

type line struct{}

func (line) RemovedKeys() []string { return []string{"note"} }

func TestAKeyMayGoIfItIsZeroOrListed(t *testing.T) {
	t.Setenv(Variable, "a, b")
	order := reflect.TypeFor[struct{ Lines map[string]*line }]()
	if err := (Keys{"note": true, "b": true, "empty": false}).Lost(order); err != nil {
		t.Error(err)
	}
	if err := (Keys{"cents": true, "tip": true}).Lost(order); err == nil || !strings.Contains(err.Error(), Variable+"=cents,tip") {
		t.Errorf("the error is %v", err)
	}
	if err := (Keys{"note": true}).Lost(reflect.TypeFor[embeds]()); err != nil {
		t.Error(err)
	}
}

type (
	Base   = line
	embeds struct{ *Base }
)

// money has its keys only in its methods.
type money struct{ cents int }

func (m money) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, `{"amount":%d}`, m.cents), nil }

func (m *money) UnmarshalJSON(text []byte) error {
	var stored struct{ Amount, Older int }
	err := json.Unmarshal(text, &stored)
	m.cents = stored.Amount + stored.Older
	return err
}

func TestAKeyThatAMethodDoesNotReadIsFound(t *testing.T) {
	for stored, isLost := range map[string]bool{`[{"amount":5}]`: false, `[{"older":5}]`: false, `[{"cents":5}]`: true} {
		if err := Unmarshal([]byte(stored), new([]money)); (err != nil) != isLost {
			t.Errorf("%s has the error %v", stored, err)
		}
	}
}

// A node gets its Parent when it is read.
type node struct {
	At     time.Time
	Kids   []*node
	Parent *node `json:"-"`
}

func (n *node) UnmarshalJSON(text []byte) error {
	type plain node
	err := json.Unmarshal(text, (*plain)(n))
	for _, kid := range n.Kids {
		kid.Parent = n
	}
	return err
}

func TestATreeWithPointersToItsParentsIsRead(t *testing.T) {
	var root node
	if err := Unmarshal([]byte(`{"At":"2027-03-10T09:00:00+01:00","Kids":[{}]}`), &root); err != nil || root.Kids[0].Parent != &root {
		t.Errorf("got %v, %v", root, err)
	}
}

func TestCanonicalKeepsDigitsAndPlaces(t *testing.T) {
	got := Canonical([]byte(`{"z":9007199254740993,"none":{"n":0},"a":[0,{"b":"","c":1.50}]}`))
	if want := `{"a":[null,{"c":1.50}],"z":9007199254740993}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
