package httpin

import (
	"net/http"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// This file has what a typed client, such as that of the Python package, needs beyond plain HTTP.

const (
	// clientHeader is on the requests of a typed client, and says what the request is for.
	clientHeader = "Statefun-Client"
	// typeHeader names the type of a function's answer. By it, a typed client also tells the
	// function's statuses from those of workers and proxies.
	typeHeader = "Statefun-Type"
	// purposeKey is the metadata in which a workflow gets the value of clientHeader.
	purposeKey = "statefun.workflow/client"
)

// appendPurpose tells a workflow what a typed client asks for. Only known words pass, because the
// workflow stores the word.
func appendPurpose(metadata []protocol.KafkaHeader, h http.Header) []protocol.KafkaHeader {
	switch purpose := h.Get(clientHeader); purpose {
	case "start", "signal", "workflow":
		return append(metadata, protocol.KafkaHeader{Key: purposeKey, Value: []byte(purpose)})
	default:
		return metadata
	}
}

// typedAnswerOf is answerOf, with typeHeader if the client is typed and the function has answered.
func (e *exchange) typedAnswerOf(r *task.WebRequest) *reply {
	answer := e.answerOf(r)
	if answer.outcome == outcomeAnswered && e.http.Header.Get(clientHeader) != "" && !hasControl(r.Type) {
		answer.header.Set(typeHeader, r.Type)
	}
	return answer
}
