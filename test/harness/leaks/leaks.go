// Package leaks has the table of secrets, spellings and cut-off texts that every caller of internal/redact must pass.
package leaks

import (
	"fmt"
	"strings"
	"testing"
)

// table has made-up secrets, each followed by its other spellings. These are written out, so that they do not depend on the code under test.
// Each secret ends in a word, inside of which Check cuts it off.
var table = [][]string{
	{"Zq7-Xw4_Kv9.Jy4Qz8Lm2Np5Rt6"},
	{
		"Zq7/Xw+Kv9=Jy4Qz8Lm2Np5Rt6",
		"Zq7%2FXw%2BKv9%3DJy4Qz8Lm2Np5Rt6",
		"Zq7%2fXw%2bKv9%3dJy4Qz8Lm2Np5Rt6",
		"Zq7/Xw%2BKv9%3DJy4Qz8Lm2Np5Rt6",
		"Zq7%2FXw+Kv9=Jy4Qz8Lm2Np5Rt6",
		`Zq7\/Xw+Kv9=Jy4Qz8Lm2Np5Rt6`,
		`Zq7/Xw+Kv9\u003dJy4Qz8Lm2Np5Rt6`,
		`Zq7/Xw\u002BKv9=Jy4Qz8Lm2Np5Rt6`,
	},
	{
		`Zq7"Xw\Kv9&Jy4'Qz8Lm2Np5Rt6`,
		`Zq7\"Xw\\Kv9&Jy4'Qz8Lm2Np5Rt6`,
		`Zq7\"Xw\\Kv9\u0026Jy4'Qz8Lm2Np5Rt6`,
		`Zq7\u0022Xw\\Kv9\u0026Jy4\u0027Qz8Lm2Np5Rt6`,
		`Zq7&#34;Xw\Kv9&amp;Jy4&#39;Qz8Lm2Np5Rt6`,
		`Zq7&quot;Xw\Kv9&amp;Jy4&#39;Qz8Lm2Np5Rt6`,
		`Zq7&quot;Xw\Kv9&amp;Jy4&#x27;Qz8Lm2Np5Rt6`,
	},
	{
		"Zq7 Xwü/Kv9 Jy4Qz8Lm2Np5Rt6",
		"Zq7+Xw%C3%BC%2FKv9+Jy4Qz8Lm2Np5Rt6",
		"Zq7%20Xw%C3%BC%2FKv9%20Jy4Qz8Lm2Np5Rt6",
		"Zq7%20Xw%C3%BC/Kv9%20Jy4Qz8Lm2Np5Rt6",
		`Zq7 Xw\u00fc/Kv9 Jy4Qz8Lm2Np5Rt6`,
		`Zq7 Xw\u00fc\/Kv9 Jy4Qz8Lm2Np5Rt6`,
	},
}

var (
	// places are the texts in which a server repeats a secret.
	places = []string{"%s", "denied: %s", "%s has expired", `{"key":"%s","again":"%[1]s"}`}
	// innocent are texts without a secret.
	innocent = []string{"", "status 401: no such key", `{"id":"Zq7","path":"a\/b%2Fc&amp;"}`, "ends in 5Rt6...", "\xff\x00ü"}
)

// Hide gives a secret to the code under test, and returns what that code makes of a text.
type Hide func(secret, text string) string

// Check wants the mark in the place of each spelling, whole or cut off, and everything else unchanged.
func Check(t *testing.T, mark string, hide Hide) {
	t.Helper()
	check(t, mark, hide, func(secret, cutOff string) {
		hide.wantInPlaces(t, secret, cutOff, mark)
		for _, ellipsis := range []string{"...", "…"} {
			if got := hide(secret, cutOff+ellipsis); got != mark && strings.TrimSuffix(got, ellipsis) != mark {
				t.Errorf("%q becomes %q, want %q", cutOff+ellipsis, got, mark)
			}
		}
	})
}

// CheckWhole is Check for data, in which a mere beginning of a secret must stay: it may be that of another key.
func CheckWhole(t *testing.T, mark string, hide Hide) {
	t.Helper()
	check(t, mark, hide, func(secret, cutOff string) { hide.wantInPlaces(t, secret, cutOff, cutOff) })
}

func check(t *testing.T, mark string, hide Hide, checkCutOff func(secret, cutOff string)) {
	t.Helper()
	for _, spellings := range table {
		secret := spellings[0]
		for _, text := range innocent {
			hide.wantInPlaces(t, secret, text, text)
		}
		for _, spelling := range spellings {
			hide.wantInPlaces(t, secret, spelling, mark)
			checkCutOff(secret, spelling[:len(spelling)-1])
			checkCutOff(secret, spelling[:len(spelling)-9])
		}
	}
}

func (hide Hide) wantInPlaces(t *testing.T, secret, part, becomes string) {
	t.Helper()
	for _, place := range places {
		text, want := fmt.Sprintf(place, part), fmt.Sprintf(place, becomes)
		if got := hide(secret, text); got != want {
			t.Errorf("with the secret %q, %q becomes %q, want %q", secret, text, got, want)
		}
	}
}
