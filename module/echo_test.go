package module

import (
	"net/url"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/leaks"
)

func TestAnErrorPageDoesNotRepeatTheSecretsOfTheURL(t *testing.T) {
	e := Endpoint{URLPathTemplate: "https://gateway/p4th-t0ken/{function.name}?v=2&code=qu3ry%2Bt0ken%3D", inPath: []filling{{value: "p4th-t0ken"}}}
	for page, want := range map[string]string{
		"Cannot POST /p4th-t0ken/shop?v=2&code=qu3ry%2Bt0ken%3D.": "Cannot POST /…/shop?v=2&code=….",
		"the key qu3ry+t0ken= has expired":                        "the key … has expired",
		"Cannot POST /p4th-t0":                                    "Cannot POST /…",
		"field v: want 2":                                         "field v: want 2",
	} {
		if got := e.HideURLSecrets(page); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNoSecretLeaksFromAnErrorPage(t *testing.T) {
	leaks.Check(t, "…", func(secret, text string) string {
		return (&Endpoint{inPath: []filling{{value: url.PathEscape(secret)}}}).HideURLSecrets(text)
	})
	leaks.Check(t, "…", func(secret, text string) string {
		return (&Endpoint{URLPathTemplate: "https://gateway/?code=" + url.QueryEscape(secret)}).HideURLSecrets(text)
	})
}

func TestNoSecretLeaksFromATextAboutTheModule(t *testing.T) {
	with := func(secret string) *Module { return &Module{secrets: []filling{{secret, "${KEY}"}}} }
	leaks.Check(t, "${KEY}", func(secret, text string) string { return with(secret).Hide(text) })
	leaks.CheckWhole(t, "${KEY}", func(secret, text string) string { return with(secret).hideInSpec(text).(string) })
	if got := with("s\xe9same").Hide("S\xe9SAME!"); got != "${KEY}!" {
		t.Errorf("a secret that is not UTF-8 becomes %q", got)
	}
	const shown = "https://functions/shop?…"
	if got := with("https://functions/shop?code=1").Hide(shown); got != shown {
		t.Errorf("%s becomes %s", shown, got)
	}
}
