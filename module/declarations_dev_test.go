package module

import (
	"strings"
	"testing"
)

func TestOnlyTheRegistryThatDevReplacesMayDifferFromTheCode(t *testing.T) {
	m, err := loadText(t, generatedForTheWeb, Options{Getenv: func(string) (string, bool) { return "", false }})
	if err != nil {
		t.Fatal(err)
	}
	const listing = `{"wiring": "w1", "parts": {"schema registry default": {"url": ["http://production"]}, "HTTP egress a/bank": {"url": "https://bank"}}}`
	for _, replaced := range []bool{false, true} {
		m.Registries = []Registry{{ID: "default", URLs: []string{"http://127.0.0.1:8081"}, Development: replaced}}
		found, err := m.Differences(&m.Endpoints[0], []byte(listing))
		got := strings.Join(found, "; ")
		if err != nil || strings.Contains(got, "schema registry") == replaced || !strings.Contains(got, "a/bank") {
			t.Errorf("with replaced=%v, the differences are %q (%v)", replaced, got, err)
		}
	}
}
