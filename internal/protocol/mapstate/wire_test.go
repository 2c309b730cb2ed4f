package mapstate

import (
	"reflect"
	"testing"
)

var (
	someView    = View{Entries: []Entry{{"", []byte{}}, {"é", []byte{0}}}, Covered: []Span{{"", "a"}, {"b", End}}, Asked: true}
	someChanges = Changes{Clear: true, Entries: []Entry{{"", nil}, {"a", []byte{}}, {"b", []byte("v")}}}
	someWanted  = Wanted{Reads: []Read{{Map: "m", Keys: []string{"", "a"}, Ranges: []Range{{All, 300, true}}}}, Messages: 2}
)

func comesBack[T any](t *testing.T, sent T, write func(*T, []byte) []byte, parse func([]byte) (T, error)) {
	t.Helper()
	if got, err := parse(write(&sent, nil)); err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("sent %#v, got %#v: %v", sent, got, err)
	}
}

func TestAnEmptyValueStaysApartFromADeletion(t *testing.T) {
	comesBack(t, someView, (*View).Append, ParseView)
	comesBack(t, someChanges, (*Changes).Append, ParseChanges)
	comesBack(t, someWanted, (*Wanted).Append, ParseWanted)
}

func TestChangesThatWouldBeLostAreRefused(t *testing.T) {
	for _, encoded := range []string{"\x18\x01", "\x0a\x02\x18\x01", "\x0a\x03\x0a\x01\x00", "\x0a\x03\x0a\x01\xff", "\x0a\x05"} {
		if c, err := ParseChanges([]byte(encoded)); err == nil {
			t.Errorf("%q is read as %+v", encoded, c)
		}
	}
}

func FuzzWhatIsParsedComesBack(f *testing.F) {
	f.Add(someView.Append(nil))
	f.Add(someChanges.Append(nil))
	f.Add(someWanted.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, err := ParseView(b); err == nil {
			comesBack(t, v, (*View).Append, ParseView)
		}
		if c, err := ParseChanges(b); err == nil {
			comesBack(t, c, (*Changes).Append, ParseChanges)
		}
		if w, err := ParseWanted(b); err == nil {
			comesBack(t, w, (*Wanted).Append, ParseWanted)
		}
	})
}
