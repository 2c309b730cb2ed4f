package control

import (
	"cmp"
	"context"
	"time"
)

// Requests are the HTTP requests that functions have sent to HTTP egresses, from the commit until the answer is committed. A worker answers for
// those whose senders it owns.
type Requests interface {
	// HTTPEgresses lists the HTTP egresses of the module, as this worker sees them.
	HTTPEgresses(ctx context.Context) ([]HTTPEgress, error)
	// OpenRequests lists open requests, the oldest first.
	OpenRequests(ctx context.Context, q RequestQuery) (RequestPage, error)
	// OpenRequest returns one by its id, with what the function has sent. If this worker does not have it, the error is ErrNotFound.
	OpenRequest(ctx context.Context, id string) (OpenRequest, error)
	// RetryRequest makes the next attempt of a request at once. It returns once the change is in the audit.
	RetryRequest(ctx context.Context, id string, by Change) (Committed, error)
	// EndRequest gives a request up. It returns once the answer that tells the function so is committed.
	EndRequest(ctx context.Context, id string, by Change) (Committed, error)
}

// What a Change does to an open request. RetryRequest and EndRequest set it; of the rest of a Change they use who asks, and DryRun.
const (
	ActionRetryRequest Action = "retry-request"
	ActionEndRequest   Action = "end-request"
)

// HTTPEgress is an HTTP egress as one worker sees it.
type HTTPEgress struct {
	Egress       string           `json:"egress" doc:"Its id, namespace/name"`
	URL          string           `json:"url" doc:"Where requests go, without secrets"`
	OpenRequests int              `json:"openRequests" doc:"Requests that have no committed answer yet"`
	Paused       bool             `json:"paused" doc:"The module says that no requests are made"`
	Down         *ServiceDown     `json:"down,omitempty" doc:"Since when the service answers nobody, or rejects all requests; absent if it accepts them"`
	Troubles     []ServiceTrouble `json:"troubles,omitempty" doc:"Other reasons for which requests wait long or fail; absent if there are none"`
}

// ServiceTrouble is one reason for which requests to a service wait long or fail.
type ServiceTrouble struct {
	Reason   string    `json:"reason" doc:"Its short name, such as unauthorized or per-second"`
	Failed   bool      `json:"failed" doc:"The requests have ended without success; false: they wait"`
	Since    time.Time `json:"since"`
	Requests int       `json:"requests" doc:"How many requests it concerns"`
	Detail   string    `json:"detail" doc:"The reason in words, with the last outcome"`
	Advice   string    `json:"advice" doc:"What to do about it"`
}

// ServiceDown says why a service gets no requests.
type ServiceDown struct {
	Since      time.Time `json:"since"`
	Why        string    `json:"why" doc:"The last error, or what the service has asked for"`
	WantsPause bool      `json:"wantsPause,omitempty" doc:"The service has asked for the pause, as with Retry-After"`
	Busy       bool      `json:"busy,omitempty" doc:"The service runs, and has refused the last request as one too many, as with status 429"`
}

// RequestStatus says what an open request is doing.
type RequestStatus string

// The status of an open request.
const (
	RequestWaiting RequestStatus = "waiting" // for its turn, for an earlier request of its address, or for its next attempt
	RequestCalling RequestStatus = "calling" // an attempt is under way
	RequestEnded   RequestStatus = "ended"   // its answer waits for its commit
)

// OpenRequest is an HTTP request of a function.
type OpenRequest struct {
	ID        string        `json:"id" doc:"Its id, which is its Idempotency-Key unless the function has chosen one"`
	Key       string        `json:"key" doc:"Its Idempotency-Key, the same in each attempt"`
	Egress    string        `json:"egress"`
	Address   string        `json:"address" doc:"Who has sent it, namespace/name/id"`
	Share     string        `json:"share,omitempty" doc:"Requests with the same share have one turn together; absent if it has none"`
	Partition int32         `json:"partition"`
	Since     time.Time     `json:"since" doc:"When it was sent"`
	Bytes     int           `json:"bytes" doc:"Its size in the application's topics"`
	Status    RequestStatus `json:"status" enum:"waiting,calling,ended"`
	Attempts  int           `json:"attempts" doc:"Attempts that have failed, as far as its worker knows"`
	NextTry   *time.Time    `json:"nextTry,omitempty" doc:"When the next attempt is made; absent while it waits for something else"`
	LastError string        `json:"lastError,omitempty" doc:"Status or error of the last attempt"`
	Request   *Value        `json:"request,omitempty" doc:"What the function has sent, as JSON and without its share; absent in lists"`
}

// RequestPlace is where a request is in the list of all.
type RequestPlace struct {
	Since time.Time // of whole milliseconds
	ID    string
}

// CompareRequests orders requests by their age.
func CompareRequests(a, b RequestPlace) int {
	return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID))
}

// Place is where r is in the list of all.
func (r *OpenRequest) Place() RequestPlace { return RequestPlace{r.Since, r.ID} }

// RequestQuery selects open requests.
type RequestQuery struct {
	Egress  string        // its id; empty: all
	Address string        // who has sent them, as OpenRequest has it; empty: everybody
	ID      string        // or Idempotency-Key; empty: all
	Share   string        // empty: all
	After   *RequestPlace // the Next of the page before; nil: from the beginning
	Limit   int
}

// RequestPage is a part of a list of open requests.
type RequestPage struct {
	Requests []OpenRequest
	// Next is where the next page begins; nil means that this page is the last one.
	Next *RequestPlace
	// Loading are the partitions that run, but whose requests are still being read from the disk.
	Loading []int32
}
