package control

import (
	"strings"
	"time"
)

// LongWait is how long something may wait in a queue before that is a problem. A busy application fills and empties its queues all the time.
const LongWait = 10 * time.Second

// Waiting is what waits in a worker beside the inputs of its functions.
type Waiting struct {
	Egresses []EgressBacklog // only those for which something waits
	Clients  int             // web clients that are connected to this worker and wait for their answers
	Tables   []string        // the topics with first: true for which other topics wait
	DueTimer *time.Time      // the date of the oldest delayed message that is due and has not fired
}

// TablesText says for which tables other topics wait.
func TablesText(tables []string) string {
	if len(tables) == 1 {
		return "other topics wait for the table " + tables[0]
	}
	return "other topics wait for the tables " + strings.Join(tables, ", ")
}

// EgressKind says what waits for an egress.
type EgressKind string

// The kinds of egress.
const (
	EgressHTTP    EgressKind = "http"    // requests to a service
	EgressRecords EgressKind = "records" // records for a sink or for another cluster
	EgressRemoved EgressKind = "removed" // either, for an egress that the module no longer has
)

// EgressBacklog is what functions have sent to one egress or sink, and what is committed but not delivered.
type EgressBacklog struct {
	Egress  string     `json:"egress" doc:"Its id, namespace/name"`
	Kind    EgressKind `json:"kind" enum:"http,records,removed" doc:"http: requests to a service; records: for a sink or another cluster; removed: the module lacks it"`
	Waiting int        `json:"waiting"`
	Oldest  *time.Time `json:"oldest,omitempty" doc:"When the oldest was sent, if that is known"`
}
