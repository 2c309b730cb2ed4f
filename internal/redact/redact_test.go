package redact

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/test/harness/leaks"
)

func TestNoSecretLeaks(t *testing.T) {
	for _, match := range []Match{Truncated, LongPieces, Beginning, Pieces} {
		leaks.Check(t, "#", func(secret, text string) string { return Hide(text, "#", New(secret, 4, match)) })
	}
	leaks.CheckWhole(t, "#", func(secret, text string) string { return Hide(text, "#", New(secret, 4, Whole)) })
}

func TestHowMuchOfASecretEachMatchNeeds(t *testing.T) {
	const secret, same = "account0123456789ab.Zq7Xw4Kv9J", ""
	for text, want := range map[string][5]string{ // Whole, Truncated, LongPieces, Beginning, Pieces
		secret + "&a=1 b":                {"#&a=1 b", "#&a=1 b", "#&a=1 b", "# b", "# b"},
		"account0123456789ab.Zq7 b":      {same, "# b", "# b", "# b", "# b"},
		"account0123456789ab... b":       {same, "#... b", "#.. b", "# b", "# b"},
		`"account0123456789ab"`:          {same, same, `"#"`, `"#"`, `"#"`},
		"account0123456789ab.Zq-another": {same, same, "#-another", "#", "#"},
		"account012... b":                {same, same, same, "# b", "# b"},
		"ends in 7Xw4Kv9J":               {same, same, same, same, "ends in #"},
		"POST /acco":                     {same, same, "POST /#", same, same},
		"no account here":                {same, same, same, same, same},
	} {
		for match, want := range want {
			if want == same {
				want = text
			}
			if got := Hide(text, "#", New(secret, 4, Match(match))); got != want {
				t.Errorf("match %d makes %q of %q, want %q", match, got, text, want)
			}
		}
	}
}

func TestTheEdgesOfWhatIsHidden(t *testing.T) {
	whole := func(value string) Secret { return New(value, 4, Whole) }
	for name, c := range map[string][2]string{
		"secrets that overlap":    {Hide("1abcdefgh2", "#", whole("defgh"), whole("abcde")), "1#2"},
		"a secret in the mark":    {Hide("abcd", "[hidden]", whole("abcd"), whole("hidden")), "[hidden]"},
		"a short and empty value": {Hide("abc", "#", whole("abc"), New("", 0, Pieces), Secret{}), "abc"},
		"JSON stays JSON":         {Hide(`"\/abc\\"`, "#", whole(`/abc\`)), `"#"`},
		"a secret across the cut": {HideHead("123456abcd abcd", 8, "#", whole("abcd")), "123456#"},
		"a secret behind the cut": {HideHead("1234567ä abcd", 8, "#", whole("abcd")), "1234567"},
		"another case":            {HideInAnyCase("İ\xff SÉSAME X", "#", whole("Sésame")), "İ\xff # X"},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: got %q, want %q", name, c[0], c[1])
		}
	}
}

func TestAPieceIsFoundAtEachOffset(t *testing.T) {
	for n := range 20 {
		before := strings.Repeat("-", n)
		if got := Hide(before+"23456789--", "#", New("0123456789ab", 4, Pieces)); got != before+"#--" {
			t.Errorf("at offset %d: %q", n, got)
		}
	}
}

func TestABodyWithoutASecretIsNotCopied(t *testing.T) {
	body, secret := []byte(strings.Repeat("an answer ", 100)), New("made/up+sesame", 8, Whole)
	if n := testing.AllocsPerRun(10, func() { HideBytes(body, "#", secret) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzHide(f *testing.F) {
	f.Add("öbcdefghä", "¶bcdefghö", "äbcdefghä")
	f.Add("a/b\"\xff +\n", `\`, "...")
	f.Fuzz(func(t *testing.T, secret, before, after string) {
		for _, spelling := range spellingsOf(secret) {
			text := before + spelling + after
			for match := range Pieces + 1 {
				got := Hide(text, "\x00", New(secret, 1, match))
				shown := secret != "" && !strings.Contains(secret, "\x00") && strings.Contains(got, spelling)
				if shown || utf8.ValidString(secret) && utf8.ValidString(text) && !utf8.ValidString(got) {
					t.Errorf("match %d makes %q of %q", match, got, text)
				}
			}
		}
	})
}
