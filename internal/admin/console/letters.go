package console

import (
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

type lettersPage struct {
	adminapi.LetterList
	Function, Prefix, Reason string
	Functions                []control.Function
	Here, Next               string
	First                    bool
}

func letters(r *request) (err error) {
	page := lettersPage{Function: r.query("function"), Prefix: r.query("prefix"), Reason: r.query("reason"), First: r.query("cursor") == "",
		Here: r.http.URL.RequestURI()}
	if page.Functions, err = r.functions(); err != nil {
		return err
	}
	query := r.pageQuery("function", "prefix", "reason")
	if err = checkFilter(page.Function); err == nil {
		err = r.get("/dead-letters", query, &page.LetterList)
	}
	page.Next = nextPage("/dead-letters", query, page.Cursor)
	return r.showList("letters", "Dead letters", &page, err)
}
