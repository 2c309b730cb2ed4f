package mapkey

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

func TestTheSharedKeysAreWrittenInOrderAndReadBack(t *testing.T) {
	var keys []struct{ Type, Shown, Key string }
	data, _ := os.ReadFile("testdata/keys.json")
	if err := json.Unmarshal(data, &keys); err != nil || len(keys) == 0 {
		t.Fatal(keys, err)
	}
	for i, k := range keys {
		if key, err := Parse(k.Type, k.Shown); err != nil || key != k.Key || Show(k.Type, key) != k.Shown {
			t.Errorf("%q is written as %q, and shown as %q: %v", k, key, Show(k.Type, key), err)
		}
		if i > 0 && keys[i-1].Type == k.Type && keys[i-1].Key >= k.Key {
			t.Errorf("%q is not above the key before it", k)
		}
	}
}

func TestATimeIsTheSameKeyInEveryZone(t *testing.T) {
	if key, err := Parse(Time, "2026-12-31T10:00:00.000000001+01:00"); key != "2026-12-31T09:00:00.000000001Z" {
		t.Error(key, err)
	}
}

func TestAWrongKeyIsRefusedWithoutBeingQuoted(t *testing.T) {
	for _, c := range [][3]string{
		{Text, strings.Repeat("x", 128), "use a hash"},
		{Text, "a\x00", "without NUL"},
		{Int, "9223372036854775808", "64 bits"},
		{Time, "2026-12-31T09:00:00", "with its zone"},
		{Time, "0001-01-01T00:00:00+01:00", "years 1 to 9999"},
		{"text,int", `["b"]`, `["a",7]`},
		{"text,int", `[null,1]`, "JSON array"},
		{"text,int", `["b",1.5]`, "integer"},
		{"text,int", `["b\u0001",1]`, "U+0001"},
		{"float", "1.5", "no key type of this version"},
	} {
		if _, err := Parse(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: %v", c, err)
		}
	}
}

func TestAKeyThatIsNotOfItsTypeIsShownAsItIsStored(t *testing.T) {
	for keyType, key := range map[string]string{Int: "07", Time: "soon", "text,int": "a", "text,text": "a\x01b\x01c", "float": "1"} {
		if parts, err := Decode(keyType, key); err == nil || Show(keyType, key) != key {
			t.Errorf("%q of type %s is read as %v, and shown as %q", key, keyType, parts, Show(keyType, key))
		}
	}
}

func TestATimeKeyIsReadAsOtherProgramsPrintIt(t *testing.T) {
	for _, clock := range []string{
		"T12:00:00Z", "t12:00:00z", " 12:00:00+00:00", "T13:00:00+0100", " 07:00:00.000-05", "T17:30+05:30",
		" 13:00:00 +0100", " 12:00:00 UTC", " 12:00:00 +0000 UTC",
	} {
		if key, err := Parse(Time, "2099-01-31"+clock); key != "2099-01-31T12:00:00.000000000Z" {
			t.Errorf("%q gives %q, %v", clock, key, err)
		}
	}
	for _, clock := range []string{"", " 12:00:00", " 12:00:00 CST", " 12:00:00 +0100 UTC"} {
		if key, err := Parse(Time, "2099-01-31"+clock); err == nil {
			t.Errorf("%q has no certain zone, but gives %q", clock, key)
		}
	}
}

func TestAnUnknownKeyTypeGetsTheListOfTypes(t *testing.T) {
	for _, keyType := range []string{"string", "time,integer", "time, text"} {
		if _, err := Parse(keyType, "a"); err == nil || !strings.Contains(err.Error(), "text, int or time") {
			t.Errorf("%q gives %v", keyType, err)
		}
	}
}
