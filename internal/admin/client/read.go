package client

import (
	"context"
	"net/url"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// read asks for one thing.
func read[T any](ctx context.Context, c *Client, r request) (*T, error) {
	answer := new(T)
	if err := c.do(ctx, r, answer); err != nil {
		return nil, err
	}
	return answer, nil
}

// Application describes the application, and the worker that is asked.
func (c *Client) Application(ctx context.Context) (*control.Application, error) {
	return read[control.Application](ctx, c, request{path: "/application"})
}

// AcceptedToken returns the client's token once the worker has let it in. It is empty if none is sent.
func (c *Client) AcceptedToken(ctx context.Context) (string, error) {
	if _, err := read[struct{}](ctx, c, request{path: "/caller"}); err != nil {
		return "", err
	}
	return c.token, nil
}

// Status is what is wrong with the application, and how much waits.
func (c *Client) Status(ctx context.Context) (*adminapi.Status, error) {
	return read[adminapi.Status](ctx, c, request{path: "/status", timeout: statusTimeout})
}

// Functions are those that have had a message since the workers started.
func (c *Client) Functions(ctx context.Context) (*adminapi.FunctionList, error) {
	return read[adminapi.FunctionList](ctx, c, request{path: "/functions"})
}

// Workers are those that run.
func (c *Client) Workers(ctx context.Context) (*adminapi.WorkerList, error) {
	return read[adminapi.WorkerList](ctx, c, request{path: "/workers"})
}

// Partitions are those of the application, with their workers.
func (c *Client) Partitions(ctx context.Context) (*adminapi.PartitionList, error) {
	return read[adminapi.PartitionList](ctx, c, request{path: "/partitions"})
}

// Backlog is how many messages wait, and for how long.
func (c *Client) Backlog(ctx context.Context) (*adminapi.Backlog, error) {
	return read[adminapi.Backlog](ctx, c, request{path: "/backlog"})
}

// Address is the status of one address, and its failure.
func (c *Client) Address(ctx context.Context, at protocol.Address) (*control.Address, error) {
	return read[control.Address](ctx, c, request{}.at(at))
}

// State has all values of an address.
func (c *Client) State(ctx context.Context, at protocol.Address) (*adminapi.StateList, error) {
	return read[adminapi.StateList](ctx, c, request{}.at(at, "state"))
}

// StateValue is one value of an address.
func (c *Client) StateValue(ctx context.Context, at protocol.Address, name string) (*control.StateValue, error) {
	return read[control.StateValue](ctx, c, request{}.at(at, "state", name))
}

// Messages are the first that wait for an address.
func (c *Client) Messages(ctx context.Context, at protocol.Address, limit int) (*adminapi.InputList, error) {
	return read[adminapi.InputList](ctx, c, atMost(limit).at(at, "inputs"))
}

// DelayedMessages are the next that an address has sent.
func (c *Client) DelayedMessages(ctx context.Context, at protocol.Address, limit int) (*adminapi.TimerList, error) {
	return read[adminapi.TimerList](ctx, c, atMost(limit).at(at, "timers"))
}

// HTTPEgresses are the services that functions send requests to.
func (c *Client) HTTPEgresses(ctx context.Context) (*adminapi.HTTPEgressList, error) {
	return read[adminapi.HTTPEgressList](ctx, c, request{path: "/http-egresses"})
}

// Request is an open HTTP request of a function, with what that has sent.
func (c *Client) Request(ctx context.Context, id string) (*control.OpenRequest, error) {
	return read[control.OpenRequest](ctx, c, request{path: "/requests/" + url.PathEscape(id)})
}

func atMost(limit int) request { return request{query: url.Values{"limit": {strconv.Itoa(limit)}}} }
