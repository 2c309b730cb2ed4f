package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrHidden says that the brokers do not report open transactions, as Kafka does from 3.0 on.
var ErrHidden = errors.New("the brokers do not report open transactions")

// Transaction is one of a transactional id.
type Transaction struct {
	ID    string
	Began int64 // by the clock of its coordinator, in milliseconds
}

// Unfinished are the transactions that their coordinators have not ended on all partitions, of the ids that are wanted. Where the
// brokers do not tell, it is ErrHidden.
func (c *Client) Unfinished(ctx context.Context, wanted func(id string) bool) (open []Transaction, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	listed, err := c.listComplete(ctx, idFilter{states: unfinishedStates})
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, t := range listed.Sorted() {
		if wanted(t.TxnID) && !hasEnded(t.State) {
			ids = append(ids, t.TxnID)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	described, err := c.admin.DescribeTransactions(ctx, ids...)
	if err != nil {
		return nil, fmt.Errorf("ask when transactions began: %w", err)
	}
	for _, t := range described.Sorted() {
		switch {
		case t.Err != nil && !errors.Is(t.Err, kerr.TransactionalIDNotFound):
			return nil, fmt.Errorf("ask when the transaction of %s began: %w", t.TxnID, t.Err)
		case t.Err == nil && !hasEnded(t.State):
			open = append(open, Transaction{t.TxnID, t.StartTimestamp})
		}
	}
	return open, nil
}

// unfinishedStates are all states for which hasEnded is false.
var unfinishedStates = []string{StateOngoing, StatePrepareCommit, StatePrepareAbort, "PrepareEpochFence"}

// hasEnded tells whether a state, as coordinators call it, is one without a transaction.
func hasEnded(state string) bool {
	switch state {
	case StateEmpty, StateCompleteCommit, StateCompleteAbort, "Dead":
		return true
	}
	return false
}

// hidden is the error of a question about transactions, or ErrHidden where the brokers lack the request.
func (c *Client) hidden(ctx context.Context, err error) error {
	if hidden, asked := hidesWriters(ctx, c.Requests); asked == nil && hidden {
		return ErrHidden
	}
	return err
}
