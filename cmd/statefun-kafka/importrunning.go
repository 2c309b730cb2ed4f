package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
)

// importFile imports a file into a stopped application, or through the workers of one that runs.
func importFile(ctx context.Context, p *program, admin *adminFlags, c statefile.Config, name string, dryRun bool) (*statefile.Report, error) {
	from, err := openCounted(ctx, p, name)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	workers, err := workersOf(ctx, p, admin, c, dryRun)
	switch {
	case err != nil:
		return nil, err
	case workers == nil:
		return statefile.Import(ctx, c, from.reader(), dryRun)
	}
	return statefile.ImportRunning(ctx, c, from.reader(), dryRun, workers)
}

// workersOf finds the workers that a file has to go through; nil: there are none, or a dry run can do without them.
func workersOf(ctx context.Context, p *program, admin *adminFlags, c statefile.Config, dryRun bool) (statefile.Workers, error) {
	id := c.Module.Application.ID
	members, err := statefile.Members(ctx, c)
	if err != nil || len(members) == 0 { // a new cluster does not know its groups at once: Import waits for that
		return nil, checkStopped(ctx, p, admin, id)
	}
	if listens, _ := p.lookupEnv(variable("admin-addr")); admin.url == "" && listens == "" {
		if dryRun {
			return nil, nil
		}
		return nil, fmt.Errorf(
			"application %s runs: to import into it, give the admin address of one of its workers with --admin http://HOST:PORT; or stop its workers, which are %s",
			id, strings.Join(members, ", "))
	}
	api, err := admin.newClient(p)
	if err != nil {
		return nil, err
	}
	found, err := api.Application(ctx)
	if err != nil {
		return nil, err
	}
	if found.ID != id {
		return nil, usagef("the worker at %s is of application %s, the states are for %s: give the admin address of one of its workers with --admin",
			api.URL(), found.ID, id)
	}
	fmt.Fprintf(p.err, "application %s runs: its workers write the states\n", id)
	return throughAPI{api}, nil
}

// checkStopped refuses an admin address that is of another application than the one that does not run: one of the two is mistyped, and a
// new application would get the states.
func checkStopped(ctx context.Context, p *program, admin *adminFlags, id string) error {
	if admin.url == "" {
		return nil
	}
	api, err := admin.newClient(p)
	if err != nil {
		return err
	}
	found, err := api.Application(ctx)
	if err != nil || found.ID == id {
		return nil //nolint:nilerr // that of workers that are stopped
	}
	return usagef("no worker of application %s runs on this cluster, and the one at %s is of application %s: check --application-id; to import into the "+
		"stopped application, leave out --admin", id, api.URL(), found.ID)
}

// throughAPI writes values through the admin API.
type throughAPI struct{ api *client.Client }

// Write implements statefile.Workers.
func (t throughAPI) Write(ctx context.Context, values []*statefile.Value, dryRun bool) (left []statefile.Unwritten, err error) {
	sent := make([]adminapi.NewState, 0, len(values))
	var places []int // of what is sent, in values
	for i, v := range values {
		if reason := unfit(v); reason != "" {
			left = append(left, statefile.Unwritten{Index: i, Why: statefile.Refused, Reason: reason})
			continue
		}
		one := adminapi.NewState{Function: v.Address.Type.String(), ID: v.Address.ID, State: v.State, Type: v.Type, Bytes: append([]byte{}, v.Bytes...)}
		if !v.Expires.IsZero() {
			one.Expires = &v.Expires
		}
		sent, places = append(sent, one), append(places, i)
	}
	if len(places) == 0 {
		return left, nil
	}
	answer, err := t.api.ImportStates(ctx, sent, dryRun)
	var why *client.Error
	switch errors.As(err, &why); {
	case err == nil:
		for _, l := range answer.Left {
			left = append(left, statefile.Unwritten{Index: places[l.Index], Why: obstacle(l.Status), Reason: l.Reason})
		}
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case why != nil && (why.Kind == client.Unavailable || why.Kind == client.Unknown):
		for _, i := range places {
			left = append(left, statefile.Unwritten{Index: i, Why: statefile.Away, Reason: tell(err)})
		}
	case why != nil && why.IsNoPath():
		return nil, fmt.Errorf(
			"the worker at %s runs an older version, which cannot import while the application runs: update the workers, or stop them all and import then", t.api.URL())
	default:
		return nil, err
	}
	slices.SortFunc(left, func(a, b statefile.Unwritten) int { return cmp.Compare(a.Index, b.Index) })
	return left, nil
}

// largestSent is the largest value that a request has room for, which is four thirds as long in base64.
const largestSent = 3_000_000

// unfit says why a value cannot be sent as JSON; empty: it can.
func unfit(v *statefile.Value) string {
	for _, text := range []string{v.Address.Type.String(), v.Address.ID, v.State, v.Type} {
		if !utf8.ValidString(text) {
			return "its names are not UTF-8, which the admin API requires: stop the workers to import it"
		}
	}
	if len(v.Bytes) > largestSent {
		return fmt.Sprintf("it has %d bytes, the admin API allows %d: stop the workers to import it", len(v.Bytes), largestSent)
	}
	return ""
}

// obstacle is what the status of a value means.
func obstacle(status int) statefile.Obstacle {
	switch client.KindOf(status) {
	case client.Conflict:
		return statefile.Busy
	case client.Unavailable, client.Unknown:
		return statefile.Away
	}
	return statefile.Refused
}
