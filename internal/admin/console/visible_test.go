package console_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// A mark of direction turns the text behind it too, so that an id looks like another one.
func TestAPageShowsMarksOfDirection(t *testing.T) {
	synctest.Test(t, testAPageShowsMarksOfDirection)
}

func testAPageShowsMarksOfDirection(t *testing.T) {
	const id, value = "\u202egnp.exe", "\u202eevil\u009b"
	app := controltest.New(1)
	pages := serve(t, app.Join("a", 0), access.Config{})
	at := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: id}
	app.SetState(at, "note", "shop/note", []byte(value))
	app.Send(at, "shop/note", []byte(value))
	app.Fail(at, "there is no "+id)
	query := "?function=shop/cart&id=%E2%80%AEgnp.exe"
	for _, path := range []string{"/addresses", "/address" + query, "/"} {
		page := pages.get(t, path)
		if !strings.Contains(page, `\u202egnp.exe`) || strings.Contains(page, ">"+id) {
			t.Errorf("%s: %s", path, page)
		}
	}
	if page := pages.get(t, "/state"+query+"&name=note"); !strings.Contains(page, value+"</textarea>") {
		t.Errorf("a value is not edited as it is: %s", page)
	}
}
