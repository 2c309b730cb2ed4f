package wording

import "testing"

func TestATextIsNeverCutInsideOfACharacter(t *testing.T) {
	for text, want := range map[string][3]string{
		"":                 {"", "", ""},
		"abc":              {"abc", "abc", "abc"},
		"abcd":             {"abc…", "abc", "bcd"},
		"äö":               {"ä…", "ä", "ö"},
		"\x80\x80\x80\x80": {"…", "", ""},
	} {
		if got := [3]string{Cut(text, 3), Head(text, 3), Tail(text, 3)}; got != want {
			t.Errorf("Cut, Head and Tail make %q of %q, want %q", got, text, want)
		}
	}
}
