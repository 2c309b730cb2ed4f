package transfer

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
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
)

// importFile imports a file into a stopped application, or through the workers of one that runs.
func importFile(ctx context.Context, p *cli.Program, admin *cli.AdminFlags, c statefile.Config, name string, dryRun bool) (*statefile.Report, error) {
	from, err := openCounted(ctx, p, name)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	workers, err := findWorkers(ctx, p, admin, c, dryRun)
	switch {
	case err != nil:
		return nil, err
	case workers == nil:
		return statefile.Import(ctx, c, from.reader(), dryRun)
	}
	return statefile.ImportRunning(ctx, c, from.reader(), dryRun, workers)
}

// findWorkers returns the workers through which a file has to be imported. It returns nil if no worker runs, or if a dry run has no admin address.
func findWorkers(ctx context.Context, p *cli.Program, admin *cli.AdminFlags, c statefile.Config, dryRun bool) (statefile.Workers, error) {
	id := c.Module.Application.ID
	members, err := statefile.Members(ctx, c)
	if err != nil || len(members) == 0 { // a new cluster does not know its groups at once, and Import waits for it
		return nil, checkStopped(ctx, p, admin, id)
	}
	if listens, _ := p.LookupEnv(cli.EnvName("admin-addr")); admin.URL == "" && listens == "" {
		if dryRun {
			return nil, nil
		}
		return nil, fmt.Errorf(
			"application %s runs: to import into it, give the admin address of one of its workers with --admin http://HOST:PORT; or stop its workers, which are %s",
			id, strings.Join(members, ", "))
	}
	api, err := admin.NewClient(p)
	if err != nil {
		return nil, err
	}
	found, err := api.Application(ctx)
	if err != nil {
		return nil, err
	}
	if found.ID != id {
		return nil, cli.Usagef("the worker at %s is of application %s, the states are for %s: give the admin address of one of its workers with --admin",
			api.URL(), found.ID, id)
	}
	fmt.Fprintf(p.Err, "application %s runs: its workers write the states\n", id)
	return apiWriter{api}, nil
}

// checkStopped rejects an --admin at which another application runs than the stopped application id. Either the address or the id is mistyped then,
// and a new application would get the states.
func checkStopped(ctx context.Context, p *cli.Program, admin *cli.AdminFlags, id string) error {
	if admin.URL == "" {
		return nil
	}
	api, err := admin.NewClient(p)
	if err != nil {
		return err
	}
	found, err := api.Application(ctx)
	if err != nil || found.ID == id {
		return nil //nolint:nilerr // stopped workers do not answer
	}
	return cli.Usagef("no worker of application %s runs on this cluster, and the one at %s is of application %s: check --application-id; to import into the "+
		"stopped application, leave out --admin", id, api.URL(), found.ID)
}

// apiWriter writes values through the admin API.
type apiWriter struct{ api *client.Client }

// Write implements statefile.Workers.
func (t apiWriter) Write(ctx context.Context, values []*statefile.Value, dryRun bool) (left []statefile.Unwritten, err error) {
	sent := make([]adminapi.NewState, 0, len(values))
	var indexes []int // the index in values of each element of sent
	for i, v := range values {
		if reason := whyUnsendable(v); reason != "" {
			left = append(left, statefile.Unwritten{Index: i, Why: statefile.Refused, Reason: reason})
			continue
		}
		one := adminapi.NewState{Function: v.Address.Type.String(), ID: v.Address.ID, State: v.State, Type: v.Type, Bytes: append([]byte{}, v.Bytes...)}
		if !v.Expires.IsZero() {
			one.Expires = &v.Expires
		}
		if v.Key != nil {
			one.Key = new(v.ShownKey())
		}
		sent, indexes = append(sent, one), append(indexes, i)
	}
	if len(indexes) == 0 {
		return left, nil
	}
	answer, err := t.api.ImportStates(ctx, sent, dryRun)
	var apiErr *client.Error
	switch errors.As(err, &apiErr); {
	case err == nil:
		for _, l := range answer.Left {
			left = append(left, statefile.Unwritten{Index: indexes[l.Index], Why: obstacleOf(l.Status), Reason: l.Reason})
		}
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case apiErr != nil && (apiErr.Kind == client.Unavailable || apiErr.Kind == client.Unknown):
		for _, i := range indexes {
			left = append(left, statefile.Unwritten{Index: i, Why: statefile.Away, Reason: cli.ExplainAPIError(err)})
		}
	default:
		return nil, err
	}
	slices.SortFunc(left, func(a, b statefile.Unwritten) int { return cmp.Compare(a.Index, b.Index) })
	return left, nil
}

// maxValueBytes is the largest value that fits into a request, where base64 makes it a third longer.
const maxValueBytes = 16 << 20

// whyUnsendable says why a value cannot be sent as JSON. It returns "" if the value can be sent.
func whyUnsendable(v *statefile.Value) string {
	for _, text := range []string{v.Address.Type.String(), v.Address.ID, v.State, v.Type} {
		if !utf8.ValidString(text) {
			return "its names are not UTF-8, which the admin API requires: stop the workers to import it"
		}
	}
	if v.HasOddKey() {
		return "its key is not of the map's key type, which the admin API requires: stop the workers to import it"
	}
	if len(v.Bytes) > maxValueBytes {
		return fmt.Sprintf("it has %d bytes, the admin API allows %d: stop the workers to import it", len(v.Bytes), maxValueBytes)
	}
	return ""
}

// obstacleOf maps the HTTP status of a value that was not written to the reason.
func obstacleOf(status int) statefile.Obstacle {
	switch client.KindOf(status) {
	case client.Conflict:
		return statefile.Busy
	case client.Unavailable, client.Unknown:
		return statefile.Away
	}
	return statefile.Refused
}
