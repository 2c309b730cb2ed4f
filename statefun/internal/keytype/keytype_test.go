package keytype

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
)

func check[K comparable](t *testing.T, key K, name, shown string) {
	t.Helper()
	keys, _ := Of[K]()
	text, _ := keys.Encode(key)
	want, _ := mapkey.Parse(name, shown)
	if back, err := keys.Decode(text); err != nil || string(keys) != name || text != want || back != key {
		t.Errorf("%v is %q of type %s, and is read as %v: %v", key, text, keys, back, err)
	}
}

func TestGoKeysHaveTheFormOfAllSDKs(t *testing.T) {
	type id string
	type tuple struct {
		N  int32
		ID id
		At time.Time
	}
	at := time.Date(2026, 12, 31, 9, 0, 0, 0, time.UTC)
	check(t, "é", "text", "é")
	check(t, id("a"), "text", "a")
	check(t, -9, "int", "-9")
	check(t, at, "time", "2026-12-31T09:00:00Z")
	check(t, time.Time{}, "time", "0001-01-01T00:00:00Z")
	check(t, tuple{-1, "b", at}, "int,text,time", `[-1,"b","2026-12-31T09:00:00Z"]`)
}

func TestAStoredKeyIsNotCutToASmallInteger(t *testing.T) {
	if key, err := Type[int8](mapkey.Int).Decode("0000000000000000128"); err == nil {
		t.Errorf("128 is read as %d", key)
	}
}

func TestEveryStringIsABoundForTexts(t *testing.T) {
	long := strings.Repeat("k", 127)
	keys := []string{"", "a", "a\x01", "aé", "b", long, long[1:] + "l"}
	for _, given := range append(keys, "\x00", "a\x00z", "a\xff", "\xff\xff", long+"\x00", long+long) {
		bound, err := Type[string](mapkey.Text).Bound(given, "open")
		for _, key := range keys {
			if err != nil || strings.Contains(bound, "\x00") || (key < bound) != (key < given) {
				t.Errorf("the bound %q becomes %q, which is wrong for the key %q: %v", given, bound, key, err)
			}
		}
	}
}
