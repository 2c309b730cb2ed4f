package operate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// record notes in a request what its audit record says. Each is in the transaction of its change, so there is one exactly for each change
// that was made.
func (c *Control) record(r *Request, e control.AuditEntry) error {
	e.Time, e.Worker = time.Now().UTC().Truncate(time.Millisecond), c.app.Worker // as Kafka keeps it, so that a list can be selected by it
	for _, name := range []*string{&e.Address, &e.Function, &e.State, &e.Type, &e.Token, &e.Caller} {
		*name = wording.Cut(*name, auditedText)
	}
	value, err := json.Marshal(e)
	r.Entry, r.Record = &e, &kgo.Record{Topic: topics.AuditName(c.app.ID), Key: []byte(cmp.Or(e.Address, e.Function)), Value: value, Timestamp: e.Time}
	return err
}

// Audit is control.Worker's. The topic has one partition, which every worker can read.
func (c *Control) Audit(ctx context.Context, q control.AuditQuery) (page control.AuditPage, err error) {
	if err := c.started(); err != nil {
		return page, err
	}
	found, err := c.app.Cluster().Search(ctx, cluster.Search{
		Topic: topics.AuditName(c.app.ID), From: q.From, To: q.To, After: q.After, Limit: q.Limit, Bytes: auditPage, Until: q.Until,
		Selects: func(r *kgo.Record) bool {
			e, ours := parseAudit(r)
			return ours && (q.Caller == "" || e.Caller == q.Caller) && isAbout(&e, q.Function)
		},
	})
	if errors.Is(err, kerr.UnknownTopicOrPartition) { // nobody has changed anything yet
		return page, nil
	}
	for _, r := range found.Records {
		e, _ := parseAudit(r)
		page.Changes = append(page.Changes, e)
	}
	page.Next = found.Next
	return page, err
}

// auditPage bounds the bytes of a page.
const auditPage = 4 << 20

// parseAudit reports false for a record that no worker has written.
func parseAudit(r *kgo.Record) (e control.AuditEntry, ours bool) {
	err := json.Unmarshal(r.Value, &e)
	return e, err == nil && e.Action != ""
}

// isAbout reports whether a change is of a function or of one of its addresses; the zero value stands for all functions.
func isAbout(e *control.AuditEntry, fn protocol.TypeName) bool {
	return fn == protocol.TypeName{} || e.Function == fn.String() || strings.HasPrefix(e.Address, fn.String()+"/") ||
		slices.ContainsFunc(e.Functions, func(f control.FunctionValues) bool { return f.Function == fn.String() })
}

// auditedText bounds names that the caller makes up: a record that its topic does not take would abort one transaction after another.
const auditedText = 1000
