package controltest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// SetLongRun stores a run of a workflow as the state journal or history, with pages. Each step has about 2 kB. Every thousandth one has needed two
// attempts, and the last one has failed.
func (a *Application) SetLongRun(at protocol.Address, state string, steps int) {
	began := time.Now().Add(-time.Duration(steps) * time.Second).UnixMilli()
	lines := []byte(`{"n":-1,"result":{"type":"shop/Ask","value":"my kettle leaks"}}` + "\n")
	for i := range steps {
		outcome := `"result":{"type":"json","value":"` + strings.Repeat("word ", 400) + `"}`
		if i == steps-1 {
			outcome = `"failures":3,"error":"no credit","result":{"type":"` + workflow.FailureType + `","value":{"reason":"no credit"}}`
		} else if i%1000 == 997 {
			outcome += `,"failures":1,"error":"<b>overloaded</b>"`
		}
		lines = fmt.Appendf(lines, `{"n":%d,"turn":%[1]d,"name":"run ask #%d","done":%[2]d,"at":%d,"took":250,%s}`+"\n", i, i+1, began+int64(i+1)*1000, outcome)
	}
	var sizes []string
	for page := range slices.Chunk(lines, 512<<10) {
		sizes = append(sizes, strconv.Itoa(len(page)))
		a.SetState(at, fmt.Sprint(state, "_", len(sizes)), workflow.PageType, page)
	}
	typename, end := workflow.JournalType, ""
	if state == "history" {
		typename = workflow.HistoryType
		end = fmt.Sprintf(`,"end":{"state":"failed","reason":"no credit","version":"agent","step":"run ask #%d","at":%d}`, steps, time.Now().UnixMilli())
	}
	a.SetState(at, state, typename, fmt.Appendf(nil, `{"format":2,"run":"long","began":%d,"pages":[%s]%s}`, began, strings.Join(sizes, ","), end))
}
