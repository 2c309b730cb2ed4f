package workflow

import (
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// PreviewType is the type of a RetryPreview as the reply of a workflow.
const PreviewType = "statefun.workflow/RetryPreview"

// Previewer is the sender of a Retry that only asks what would happen.
var Previewer = protocol.Address{Type: protocol.TypeName{Namespace: "statefun.workflow", Name: "preview"}, ID: "retry"}

// A RetryPreview is what the deployed code says of a Retry. The zero value says that all keys stay.
type RetryPreview struct {
	KeysMayChange   []string `json:"keysMayChange,omitempty" doc:"Attempted steps that may get another idempotency key"`
	NeedsAcceptance bool     `json:"needsAcceptance,omitempty" doc:"The workflow refuses the Retry unless it has accept_key_change"`
	Refusal         string   `json:"refusal,omitempty" doc:"Another reason for which the workflow would refuse the Retry"`
	Compensations   []string `json:"compensations,omitempty" doc:"Steps that keep their idempotency key only for the same values"`
	Unknown         string   `json:"unknown,omitempty" doc:"Why the code could not be asked"`
}

// PreviewInvocation returns the invocation that asks for the preview of a Retry. An SDK without
// previews carries the Retry out, so the answer must never be applied.
func PreviewInvocation(retry []byte) []byte {
	return protocol.AppendInvocation(nil, &Previewer, protocol.AppendTypedValue(nil, RetryType, retry))
}

// PreviewIn finds the preview in the answer to a PreviewInvocation.
func PreviewIn(answer *protocol.Answer) (*RetryPreview, error) {
	for _, m := range answer.Messages {
		if typename, _, value, err := protocol.ParseTypedValue(m.Argument); err == nil && typename == PreviewType {
			return read[RetryPreview]("preview", value)
		}
	}
	return &RetryPreview{Unknown: "the SDK of the function gives no preview"}, nil
}

// PreviewOrUnknown returns the preview of an answer of the admin API, in which that field is optional.
// A missing preview must not count as the zero value, which promises that all keys stay.
func PreviewOrUnknown(p *RetryPreview) *RetryPreview {
	if p == nil {
		return &RetryPreview{Unknown: "the worker has given no preview"}
	}
	return p
}

// describe promises that keys stay only if the code has shown it. keys is the subject of the sentence.
func (p *RetryPreview) describe(keys string, join func(names []string) string) string {
	switch {
	case p.Refusal != "":
		return "the code that runs now would refuse the retry: " + join([]string{p.Refusal})
	case p.Unknown != "":
		return fmt.Sprintf("%s may change if a fix has moved or renamed steps; the code was not checked: %s", keys, join([]string{p.Unknown}))
	}
	text, changing := "", p.KeysMayChange
	if len(p.Compensations) > 0 {
		text = "gets a new idempotency key if it has other values: " + join(p.Compensations) + "\n  "
		keys = "the other keys"
		// A step may be in both lists.
		changing = slices.DeleteFunc(slices.Clone(changing), func(name string) bool { return slices.Contains(p.Compensations, name) })
	}
	if len(changing) > 0 {
		return text + "may get another idempotency key, so its work may be done twice: " + join(changing)
	}
	return text + keys + " stay"
}
