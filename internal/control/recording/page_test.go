package recording

import (
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// sampleCall has one of everything.
func sampleCall() Call {
	cart := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: "ada"}
	value := func(typename string) []byte { return protocol.AppendTypedValue(nil, typename, []byte("secret")) }
	return Call{
		Head:   Head{Outcome: Answered, Generation: protocol.Generation2, Time: time.UnixMicro(1_800_000_000_000_001), Took: time.Millisecond, Note: "n"},
		Target: cart,
		States: []protocol.StateValue{{Name: "card", Type: "shop/Card", Value: []byte("secret"), Present: true}, {Name: "absent"}},
		Inputs: []Input{{Argument: value("shop/Order"), Origin: &Origin{"orders", 3, 1207}}, {Caller: &cart, Argument: value("shop/Paid")}},
		Answer: protocol.Answer{
			Mutations: []protocol.Mutation{{Name: "card", Type: "shop/Card", Value: []byte("secret")}, {Name: "absent", Delete: true}},
			Messages:  []protocol.Message{{Target: cart, Argument: value("shop/Paid")}},
			Delayed:   []protocol.DelayedMessage{{Delay: time.Hour, Target: cart, Argument: value("shop/Paid"), Token: "t"}, {Cancel: true, Token: "t"}},
			Egresses:  []protocol.EgressMessage{{Egress: protocol.TypeName{Namespace: "shop", Name: "mails"}, Argument: value("shop/Mail")}},
		},
	}
}

func samplePage() *Page {
	return &Page{
		Stamp: Stamp{"w1/ab/7", "ab.2"}, Before: Stamp{"w2/cd/3", "cd.1"},
		Selection: Selection{Functions: []module.Pattern{{Namespace: "shop", Name: "*"}}, Share: 12.5},
	}
}

func encodeSample(behind ...byte) []byte {
	c := sampleCall()
	e := c.Entry()
	return samplePage().Encode(AppendEntry(nil, append(e.Append(nil), behind...)))
}

// storedPage is the sample as format 1 has stored it. It must stay readable.
const storedPage = "" +
	"534652010777312f61622f370461622e320777322f63642f330463642e313c7b2266756e6374696f6e73223a5b7b224e616d657370616365223a2273686f70222c224e616d65" +
	"223a222a227d5d2c227368617265223a31322e357de502b0e3026101000006651728988001e807016e8601a20682010a110a0473686f701204636172741a03616461121d0a01" +
	"0d106412150a09011b782f4361726410011a0673656372657412080a06616273656e741a1812160a0a0523104f726465721924041a2a4e580011500850616915000340bc01a2" +
	"06b8010a1f08011204636172641a1127367700080a08120d770012aa5d00281a320880dddb0112110a0401cb001201d909e61567368e002c5a01741a0550015a017422240d34" +
	"14056d61696c7315300c4d61696c1500023402066f726465727303b709000000"

func TestPagesGiveBackTheirCalls(t *testing.T) {
	stored, err := hex.DecodeString(storedPage)
	if err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string][]byte{"stored": stored, "written now": encodeSample(), "with a later field": encodeSample(1, 2, 3)} {
		page, err := ParsePage(b)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		entries, err := page.Entries()
		if err != nil || len(entries) != 1 {
			t.Fatalf("%s: %d entries, %v", name, len(entries), err)
		}
		c, err := entries[0].Call()
		target, _ := entries[0].Target()
		page.packed = nil
		if err != nil || !reflect.DeepEqual(c, sampleCall()) || !reflect.DeepEqual(page, samplePage()) || target != c.Target {
			t.Errorf("%s: %+v with %+v, %v", name, page, c, err)
		}
	}
}

func TestAPageOfALaterFormatIsNamed(t *testing.T) {
	b := encodeSample()
	b[len(pageName)] = 2
	if _, err := ParsePage(b); !errors.Is(err, protocol.ErrNewer) {
		t.Errorf("format 2: %v", err)
	}
	if _, err := ParsePage([]byte(`{"somebody":"else"}`)); !errors.Is(err, errDamaged) {
		t.Errorf("a foreign record: %v", err)
	}
}

func TestAPageThatUnpacksToTooMuchIsRefused(t *testing.T) {
	page, err := ParsePage(samplePage().Encode(make([]byte, MostBytes+1)))
	if err == nil {
		_, err = page.Entries()
	}
	if err == nil || !strings.Contains(err.Error(), "exceed") {
		t.Errorf("%v", err)
	}
}

func TestMasksReachEveryValue(t *testing.T) {
	for _, names := range []string{"card shop/Order shop/Paid shop/mails", "shop/Card shop/Order shop/Paid shop/Mail"} {
		c := sampleCall()
		c.Mask(func(name string) bool { return strings.Contains(" "+names+" ", " "+name+" ") })
		e := c.Entry()
		if b := e.Append(nil); strings.Contains(string(b), "secret") || c.Whole() {
			t.Errorf("with the masks %s: %q", names, b)
		}
	}
	c := sampleCall()
	if c.Mask(func(string) bool { return false }); !reflect.DeepEqual(c, sampleCall()) {
		t.Errorf("without a mask: %+v", c)
	}
}

// FuzzPage reads its input as a page, and as an entry: compression would keep most changes from the entries.
func FuzzPage(f *testing.F) {
	c := sampleCall()
	e := c.Entry()
	for _, whole := range [][]byte{encodeSample(), e.Append(nil)} {
		for n := len(whole); n > 0; n -= 7 {
			f.Add(whole[:n])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var entries []Entry
		if page, err := ParsePage(b); err == nil {
			entries, _ = page.Entries()
		}
		if e, err := ParseEntry(b); err == nil {
			entries = append(entries, e)
		}
		for _, e := range entries {
			c, err := e.Call()
			if err != nil {
				continue
			}
			again := c.Entry()
			read, err := ParseEntry(again.Append(nil))
			if err == nil {
				_, err = read.Call()
			}
			if err != nil || read.Head != e.Head {
				t.Errorf("%+v comes back as %+v, %v", e.Head, read.Head, err)
			}
		}
	})
}
