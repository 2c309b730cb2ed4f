package rehearsal

import (
	"fmt"
	"testing"
)

func TestAMarkThatOnlyOneSDKWritesIsIgnored(t *testing.T) {
	const (
		journal = `,"writes":[{"state":"s","type":"statefun.workflow/Journal","value":{%s}}]`
		history = `,"writes":[{"state":"s","type":"statefun.workflow/History","value":{%s}}]`
		own     = `,"writes":[{"state":"journal","type":"a/Journal","value":{%s}}]`
		step    = `,"records":[{"egress":"a/step.pay","type":"statefun.http/Request","value":{"json":{"arguments":{%s}}}}]`
		attempt = `,"records":[{"egress":"a/step.pay","type":"statefun.http/Request","value":{"json":{%s}}}]`
		request = `,"records":[{"egress":"a/bank","type":"statefun.http/Request","value":{"json":{%s}}}]`
		answer  = `,"records":[{"egress":"a/out","type":"statefun.http/Answer","value":{"headers":{%s}}}]`
		start   = `,"messages":[{"function":"a/child","id":"c","type":"a/Refund","value":{},"headers":[{"key":"statefun.workflow/call","value":"1"}%s]}]`
		refusal = `,"messages":[{"function":"statefun.http/1","id":"c","type":"statefun.http/Answer","value":{},"headers":[{"key":"h","value":"1"}%s]}]`
		version = `,{"key":"statefun.workflow/version","value":"%d"}`
	)
	for name, c := range map[string]struct {
		effect, one, other string
		found, ignored     int
	}{
		"a journal":                  {journal, ``, `"suspends":true`, 0, 1},
		"the history of a queue":     {history, `"earlier":[{}]`, `"suspends":true,"earlier":[{"suspends":true}]`, 0, 2},
		"a checksum of arguments":    {journal, `"steps":[{}]`, `"steps":[{"values":7}]`, 0, 1},
		"a step":                     {step, `"n":1`, `"@strict":0,"n":1`, 0, 1},
		"another argument beside it": {step, `"n":1`, `"@strict":0,"n":2`, 1, 1},
		"another value of the mark":  {step, `"@strict":0`, `"@strict":7`, 1, 0},
		"the versions of workflows":  {attempt, ``, `"versions":7`, 0, 1},
		"a raised version":           {attempt, `"versions":5`, `"versions":7`, 0, 1},
		"a request of the user":      {request, ``, `"versions":7`, 1, 0},
		"the answer for a client":    {answer, ``, `"statefun-run-state":"cancelled"`, 0, 1},
		"the refusal of a client":    {refusal, ``, `,{"key":"statefun.workflow/refused","value":"there is no such run"}`, 0, 1},
		"the start of a child":       {start, ``, fmt.Sprintf(version, 2), 0, 1},
		"a raised child":             {start, fmt.Sprintf(version, 2), fmt.Sprintf(version, 3), 0, 1},
		"a header of the user":       {start, ``, `,{"key":"version","value":"2"}`, 1, 0},
		"a field of the start":       {journal, `"start":{"value":{}}`, `"start":{"value":{"suspends":true}}`, 1, 0},
		"a state of the user":        {own, ``, `"suspends":true`, 1, 0},
	} {
		with := func(fields string) *result {
			return &result{answer: mustRead(t, saved("x", fmt.Sprintf(c.effect, fields))).Answer}
		}
		for _, sides := range [][2]string{{c.one, c.other}, {c.other, c.one}} { // an upgrade and a rollback
			got := comparison{before: with(sides[0]), now: []*result{with(sides[1]), with(sides[1])}}
			got.call(nil)
			if len(got.found) != c.found || len(got.ignored) != c.ignored || c.ignored > 0 && got.ignored[0].reason != SDKMark {
				t.Errorf("%s, %q: found %v, ignored %v", name, sides, got.found, got.ignored)
			}
		}
	}
}
