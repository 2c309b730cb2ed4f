package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
)

func TestAnAnswerThatWasToldBeforeItsCommitIsFound(t *testing.T) {
	journal, err := os.Create(filepath.Join(t.TempDir(), "run.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer journal.Close()
	committed := history.Entry{Address: "a/x", Seq: 7, Input: "web0-1", At: 100}
	answer := func(e history.Entry) *webRequest {
		text, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		return &webRequest{input: history.Input{ID: "web0-1", Address: "a/x"}, key: "web0-1", status: http.StatusOK, answer: string(text)}
	}
	r := &run{journal: journal, web: []*webClient{{ended: []*webRequest{answer(committed)}, again: 1}}}
	var f figures
	r.checkWeb([]history.Entry{committed}, &f)
	if len(r.violations) > 0 || f.Web != 1 || f.WebAgain != 1 {
		t.Errorf("%v, %+v", r.violations, f)
	}
	aborted := committed
	aborted.At = 90
	r.web[0].ended[0] = answer(aborted)
	r.checkWeb([]history.Entry{committed}, &f)
	if len(r.violations) != 1 || !strings.Contains(r.violations[0].Text, `"at":90`) && !strings.Contains(r.violations[0].Text, `\"at\":90`) {
		t.Errorf("an answer of an aborted attempt: %v", r.violations)
	}
}
