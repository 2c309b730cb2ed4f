package workflow_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type Webhook struct {
	Body json.RawMessage `json:"body"`
}

type Echo struct{}

func (*Echo) Run(_ *workflow.Context, hook Webhook) (string, error) { return string(hook.Body), nil }

func TestAStartWithItsKeysInAnotherOrderIsTheSameStart(t *testing.T) {
	k := sftest.New(t, sf.New("lab", workflow.Func("echo", Echo{}, workflow.Web())))
	post := func(body string) int { return k.Post("echo", "a", Webhook{json.RawMessage(body)}).Status }
	equal(t, []int{post(`{"a":1,"b":2}`), post(`{"b":2,"a":1}`), post(`{"a":2,"b":1}`)}, []int{http.StatusOK, http.StatusOK, http.StatusConflict})
}
