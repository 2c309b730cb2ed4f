package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// firstLook and lastLook are the times between two questions for the progress of an operation, which grow: many need milliseconds.
const firstLook, lastLook = 10 * time.Millisecond, 500 * time.Millisecond

// Begin begins an operation, which goes on in a worker.
func (c *Client) Begin(ctx context.Context, operation adminapi.NewOperation) (*adminapi.Operation, error) {
	return read[adminapi.Operation](ctx, c, request{method: http.MethodPost, path: "/operations", body: operation})
}

// Operations are those that the workers remember.
func (c *Client) Operations(ctx context.Context) (*adminapi.OperationList, error) {
	return read[adminapi.OperationList](ctx, c, request{path: "/operations"})
}

func ofOperation(id, path string) request {
	return request{path: "/operations/" + url.PathEscape(id) + path}
}

// Operation is how far an operation is.
func (c *Client) Operation(ctx context.Context, id string) (*adminapi.Operation, error) {
	return read[adminapi.Operation](ctx, c, ofOperation(id, ""))
}

// Cancel lets an operation begin no other change. It has ended when it says so.
func (c *Client) Cancel(ctx context.Context, id string) (*adminapi.Operation, error) {
	r := ofOperation(id, "/cancel")
	r.method = http.MethodPost
	return read[adminapi.Operation](ctx, c, r)
}

// Confirm begins the operation that makes the changes of a dry run, and no others.
func (c *Client) Confirm(ctx context.Context, dryRun string) (*adminapi.Operation, error) {
	r := ofOperation(dryRun, "/confirm")
	r.method = http.MethodPost
	return read[adminapi.Operation](ctx, c, r)
}

// Await waits until an operation has ended, and tells how far it is each time that it has looked. When ctx ends, it cancels the operation and
// waits for the changes that are being made.
func (c *Client) Await(ctx context.Context, op *adminapi.Operation, tell func(op *adminapi.Operation, cancelled bool)) (*adminapi.Operation, error) {
	asking, interrupted := context.WithoutCancel(ctx), ctx.Done()
	for pause := firstLook; op.Ended == nil; pause = backoff.Next(pause, firstLook, lastLook) {
		look, cancelled := c.Operation, false
		select {
		case <-time.After(pause):
		case <-interrupted:
			interrupted = nil
			look, cancelled = c.Cancel, true
		}
		now, err := look(asking, op.ID)
		if err != nil {
			return nil, err
		}
		op = now
		tell(op, cancelled)
	}
	return op, nil
}

// Failures are what an operation could not change.
func (c *Client) Failures(ctx context.Context, id string) ([]adminapi.OperationFailure, error) {
	all := []adminapi.OperationFailure{}
	_, err := pages(ctx, c, ofOperation(id, "/failures"), 0, func(page *adminapi.OperationFailures) (n int, cursor string) {
		all = append(all, page.Failures...)
		return len(page.Failures), page.Cursor
	})
	return all, err
}
