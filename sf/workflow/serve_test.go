package workflow_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

func TestTheHandlerServesStepsAndSaysWhenARunDoesNotFit(t *testing.T) {
	h, closeAll, err := shop.Handler(t.Context())
	equal(t, err, nil)
	defer closeAll()
	post := func(body []byte) *httptest.ResponseRecorder {
		request, answer := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body)), httptest.NewRecorder()
		if bytes.HasPrefix(body, []byte(steps.RequestPrefix)) {
			request.Header.Set("Content-Type", "application/json") // as a worker's egress does
		}
		h.ServeHTTP(answer, request)
		equal(t, answer.Header().Get(steps.Header), "1")
		return answer
	}
	report := post([]byte(`{"step":"charge","key":"k","attempt":1,"tag":"t","arguments":{"order":"o-1","cents":5}}`))
	equal(t, strings.Contains(report.Body.String(), `"value":"receipt for o-1"`), true)
	equal(t, post([]byte(`{"step":"charge","key":"l","attempt":1,"tag":"t","arguments":{"tip":5}}`)).Code, http.StatusMisdirectedRequest)

	states := []protocol.StateValue{{Name: wire.JournalState, Type: wire.JournalType, Value: []byte(`{"format":6}`), Present: true}}
	for _, name := range []string{wire.StatusState, wire.InboxState, wire.EarlyState, wire.EndedState, wire.HistoryState} {
		states = append(states, protocol.StateValue{Name: name})
	}
	cancel := protocol.AppendInvocation(nil, nil, protocol.AppendTypedValue(nil, wire.CancelType, []byte("{}")))
	misfit := post(protocol.AppendToFunction(nil, protocol.Address{Type: protocol.SplitTypeName("shop/order"), ID: "o-1"}, states, [][]byte{cancel}))
	equal(t, []any{misfit.Code, wire.WaitsForNewerCode(misfit.Body.String())}, []any{wire.MisfitStatus, true})
}
