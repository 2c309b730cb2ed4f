package state

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestTheStoredFormOfAnEntry(t *testing.T) {
	m := Map{protocol.Address{Type: protocol.TypeName{Namespace: "a/b", Name: "f"}, ID: "id"}, "my map", "0123456789abcdef"}
	row := m.Keys().Row("key")
	if want := "s\x13statefun-kafka/maps\x21a%2Fb f my%20map 0123456789abcdef\x02id\x7fkey" + strings.Repeat("\x00", 124); string(row) != want {
		t.Errorf("the key is %q, want %q", row, want)
	}
	if got, key, err := ParseEntryKey(row); got != m || key != "key" || err != nil || len(row) != EntryKeyBytes(m.Address, m.Name) {
		t.Errorf("the key is read as %q of %v: %v", key, got, err)
	}
	if !bytes.HasPrefix(row, NewMap(protocol.Address{Type: m.Address.Type}, m.Name).FunctionPrefix()) {
		t.Error("the key lacks the prefix of the same map of another address")
	}
	value := AppendEntry(nil, Entry{Expires: time.UnixMilli(300), Bytes: []byte("v")})
	if e, err := ParseEntry(value); string(value) != "\x01\x09map/entry\xac\x02v" || err != nil || e.Expires.UnixMilli() != 300 || string(e.Bytes) != "v" {
		t.Errorf("the value %q is read as %v: %v", value, e, err)
	}
}

func TestALogShowsTheMapOfAnEntryButNotItsKey(t *testing.T) {
	a := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "merchant"}, ID: "acme"}
	keys, plain := NewMap(a, "cards").Keys(), ValueKey(a, "total")
	for row, want := range map[string]string{string(keys.Row("4111")): string(keys), string(plain): string(plain)} {
		if got := WithoutEntryKey([]byte(row)); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
