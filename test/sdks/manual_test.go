package sdks

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func TestTheDocumentNamesEverySDK(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/functions.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(page)), " ")
	for _, sdk := range sdks.All() {
		if !strings.Contains(text, sdk.Package) {
			t.Errorf("docs/reference/functions.md does not name %s", sdk.Package)
		}
	}
	for _, sc := range slices.Concat(conformance, timed, failures) {
		for sdk, d := range sc.differs {
			if !strings.Contains(text, d.why) {
				t.Errorf("docs/reference/functions.md does not say how %s differs in %s: %s", sdk, sc.name, d.why)
			}
		}
	}
}
