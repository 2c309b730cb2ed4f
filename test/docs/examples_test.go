package docs

import (
	"path/filepath"
	"strings"
	"testing"
)

const examplesPage = "examples/README.md"

func TestTheIndexHasEveryExample(t *testing.T) {
	t.Parallel()
	p := find(t, examplesPage)
	for _, file := range tracked(t, "examples/*/*") {
		if name := filepath.Base(filepath.Dir(file)); !strings.Contains(p.prose, name) {
			t.Errorf("%s does not name the example of %s", examplesPage, file)
		}
	}
}

func TestTheShoppingCartRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := find(t, examplesPage), newReader(t)
	// Records of two topics have no order, and the cart must not ask for tea before it is in stock.
	r.after = map[string]func(){"shop-restock": func() { r.awaitAnswer("statefun-kafka state get shop/stock/tea available", `^10\n`) }}
	r.follow(p, section(t, p, "## shoppingcart"))
}

func TestTheBillingServiceRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := find(t, examplesPage), newReader(t)
	r.activate()
	r.after = map[string]func(){
		// A record and a web client have no order, and the usage must be counted before the cancellation.
		"-kafka send ": func() { r.awaitAnswer("curl http://127.0.0.1:8080/billing/subscription/acme:ada", `"units":50`) },
		// The workflow writes to the ledger and sends its last step in one commit. The function that shows the step gets it later.
		"-kafka tail ": func() { r.awaitAnswer("curl http://127.0.0.1:8080/billing/invoice/acme:ada:1", `"paid"`) },
	}
	r.follow(p, section(t, p, "## billing-python"))
}

func TestTheGreeterRunsAsWritten(t *testing.T) {
	t.Parallel()
	newReader(t).follow(find(t, examplesPage), section(t, find(t, examplesPage), "## greeter"))
}

func TestSlowTheCartOnTheOfficialSDKRunsAsWritten(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	r.linkPython("bin/venv")
	r.holdTheCart()
	r.follow(find(t, examplesPage), section(t, find(t, examplesPage), "## cart-official"))
}
