package docs

import (
	"path/filepath"
	"strings"
	"testing"
)

const examplesPage = "examples/README.md"

func TestTheIndexHasEveryExample(t *testing.T) {
	p := find(t, examplesPage)
	for _, file := range tracked(t, "examples/*/*") {
		if name := filepath.Base(filepath.Dir(file)); !strings.Contains(p.prose, name) {
			t.Errorf("%s does not name the example of %s", examplesPage, file)
		}
	}
}

func TestTheShoppingCartRunsAsWritten(t *testing.T) {
	newReader(t).follow(find(t, examplesPage), section(t, find(t, examplesPage), "## shoppingcart"))
}

func TestTheGreeterRunsAsWritten(t *testing.T) {
	newReader(t).follow(find(t, examplesPage), section(t, find(t, examplesPage), "## greeter"))
}

func TestTheCartOnTheOfficialSDKRunsAsWritten(t *testing.T) {
	r := newReader(t)
	r.linkPython("bin/venv")
	r.follow(find(t, examplesPage), section(t, find(t, examplesPage), "## cart-official"))
}
