package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// Backlog is the answer of /backlog. All its numbers are of the whole application.
type Backlog struct {
	Total              int64             `json:"total" doc:"Inputs that wait, held messages, and records that no worker has read yet"`
	WaitingInputs      int               `json:"waitingInputs" doc:"Inputs that workers have read and that are not done"`
	HeldMessages       int               `json:"heldMessages" doc:"Messages that wait on disk behind a timer, an expiry or the watermark"`
	UnreadRecords      int64             `json:"unreadRecords" doc:"Records that wait in topics"`
	OldestInput        *time.Time        `json:"oldestInput,omitempty" doc:"When the oldest input that waits arrived"`
	OldestInputSeconds float64           `json:"oldestInputSeconds" doc:"How long it has waited; 0 if none waits"`
	Functions          []FunctionBacklog `json:"functions" nullable:"false"`
	LoadingTables      []string          `json:"loadingTables,omitempty" doc:"The topics with first: true for which other topics wait"`
	OldestDueTimer     *time.Time        `json:"oldestDueTimer,omitempty" doc:"The date of the oldest delayed message that is due and has not fired"`
	Missing            []Missing         `json:"missing" nullable:"false"`

	// These are not in Total, by which autoscalers go: more workers would not make them fewer.
	OpenRequests       int                     `json:"openRequests" doc:"Requests of functions to services that have no committed answer yet"`
	OldestRequest      *time.Time              `json:"oldestRequest,omitempty" doc:"When the oldest of them was sent"`
	UndeliveredRecords int                     `json:"undeliveredRecords" doc:"Records for sinks and other clusters, and all for egresses that the module lacks"`
	WaitingClients     int                     `json:"waitingClients" doc:"Web clients that are connected and wait for their answers"`
	Egresses           []control.EgressBacklog `json:"egresses" nullable:"false" doc:"The egresses and sinks for which something waits"`
}

// Others says in phrases what waits beside messages.
func (b *Backlog) Others() (phrases []string) {
	if b.OpenRequests > 0 {
		phrases = append(phrases, counted(b.OpenRequests, "request to a service waits", "requests to services wait"))
	}
	if b.UndeliveredRecords > 0 {
		phrases = append(phrases, counted(b.UndeliveredRecords, "output of a function is not delivered", "outputs of functions are not delivered"))
	}
	if b.WaitingClients > 0 {
		phrases = append(phrases, counted(b.WaitingClients, "web client waits", "web clients wait"))
	}
	return phrases
}

// Loading says for which tables other topics wait, or returns "".
func (b *Backlog) Loading() string {
	if len(b.LoadingTables) == 0 {
		return ""
	}
	return control.TablesText(b.LoadingTables)
}

// addEgress adds what one worker has for an egress.
func (b *Backlog) addEgress(e control.EgressBacklog) {
	if e.Kind == control.EgressHTTP {
		b.OpenRequests, b.OldestRequest = b.OpenRequests+e.Waiting, earlier(b.OldestRequest, e.Oldest)
	} else {
		b.UndeliveredRecords += e.Waiting
	}
	at, found := slices.BinarySearchFunc(b.Egresses, e, func(x, y control.EgressBacklog) int {
		return cmp.Or(cmp.Compare(x.Egress, y.Egress), cmp.Compare(x.Kind, y.Kind))
	})
	if !found {
		b.Egresses = slices.Insert(b.Egresses, at, e)
		return
	}
	sum := &b.Egresses[at]
	sum.Waiting, sum.Oldest = sum.Waiting+e.Waiting, earlier(sum.Oldest, e.Oldest)
}

// FunctionBacklog is what waits for one function.
type FunctionBacklog struct {
	Function      string     `json:"function" doc:"namespace/name"`
	WaitingInputs int        `json:"waitingInputs"`
	OldestInput   *time.Time `json:"oldestInput,omitempty"`
	HeldMessages  int        `json:"heldMessages,omitempty"`
}

// BacklogInput are the parameters of /backlog.
type BacklogInput struct {
	Complete bool `query:"complete" doc:"Answer with status 503 instead of a number that is too small, if a worker does not answer. For autoscalers"`
}

// backlog adds up what the workers tell. An autoscaler would remove workers because of a number that is too small, so it asks for a
// complete one.
func (s *Server) backlog(ctx context.Context, in *BacklogInput) (*body[Backlog], error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/backlog").to(whoAnswers), s.ownBacklog)
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		missing = appendTold(missing, p.list.Missing)
	}
	if in.Complete && len(missing) > 0 {
		return nil, huma.Error503ServiceUnavailable(fmt.Sprintf("the backlog is not complete: worker %q, partitions %v: %s",
			missing[0].Worker, missing[0].Partitions, missing[0].Reason))
	}
	answer := Backlog{Functions: []FunctionBacklog{}, Egresses: []control.EgressBacklog{}, Missing: missing}
	var all []control.Function
	for _, p := range parts {
		answer.UnreadRecords += p.list.UnreadRecords
		answer.WaitingClients += p.list.WaitingClients
		answer.OldestDueTimer = earlier(answer.OldestDueTimer, p.list.OldestDueTimer)
		answer.LoadingTables = append(answer.LoadingTables, p.list.LoadingTables...)
		for _, e := range p.list.Egresses {
			answer.addEgress(e)
		}
		for _, f := range p.list.Functions {
			all = append(all, control.Function{Function: f.Function, WaitingInputs: f.WaitingInputs, OldestInput: f.OldestInput, HeldMessages: f.HeldMessages})
		}
	}
	for _, f := range mergeFunctions(all) {
		answer.WaitingInputs += f.WaitingInputs
		answer.HeldMessages += f.HeldMessages
		answer.OldestInput = earlier(answer.OldestInput, f.OldestInput)
		answer.Functions = append(answer.Functions, FunctionBacklog{f.Function, f.WaitingInputs, f.OldestInput, f.HeldMessages})
	}
	slices.Sort(answer.LoadingTables)
	answer.LoadingTables = slices.Compact(answer.LoadingTables)
	answer.Total = int64(answer.WaitingInputs+answer.HeldMessages) + answer.UnreadRecords
	if answer.OldestInput != nil {
		answer.OldestInputSeconds = max(0, time.Since(*answer.OldestInput).Seconds())
	}
	return &body[Backlog]{answer}, nil
}

// ownBacklog is what waits in this worker's partitions, for each function and not added up.
func (s *Server) ownBacklog(ctx context.Context) (own Backlog, err error) {
	functions, err := s.worker.Functions(ctx)
	if err != nil {
		return own, err
	}
	for _, f := range functions {
		own.Functions = append(own.Functions, FunctionBacklog{f.Function, f.WaitingInputs, f.OldestInput, f.HeldMessages})
	}
	waiting, err := s.worker.Backlog(ctx)
	if err != nil {
		return own, err
	}
	own.Egresses, own.WaitingClients, own.LoadingTables, own.OldestDueTimer = waiting.Egresses, waiting.Clients, waiting.Tables, waiting.DueTimer
	listed, err := s.ownPartitions(ctx)
	own.Missing = listed.Missing
	for _, p := range listed.Partitions {
		for _, source := range p.Sources {
			own.UnreadRecords += source.Unread
		}
	}
	return own, err
}
