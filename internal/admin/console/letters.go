package console

import (
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

type lettersPage struct {
	adminapi.LetterList
	Function, Prefix, Reason string
	Functions                []control.Function
	Next                     string
	First                    bool
}

func letters(r *request) error {
	page := lettersPage{Function: r.query("function"), Prefix: r.query("prefix"), Reason: r.query("reason"), First: r.query("cursor") == ""}
	query := r.pageQuery("function", "prefix", "reason")
	if err := r.get("/dead-letters", query, &page.LetterList); err != nil {
		return err
	}
	var functions adminapi.FunctionList
	if err := r.get("/functions", nil, &functions); err != nil {
		return err
	}
	page.Functions = functions.Functions
	page.Next = nextPage("/dead-letters", query, page.Cursor)
	return r.show("letters", "Dead letters", &page)
}
