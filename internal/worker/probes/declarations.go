package probes

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// CompareEvery is how often the servers of a generated module are asked for their declarations.
	CompareEvery = time.Minute
	// CompareSoon is the shortest pause between two questions. It holds after a reload, and while there
	// is a difference, so that the status is well soon after a deployment.
	CompareSoon = 2 * time.Second

	finishDeployment = "Finish the deployment, or generate the module again"
)

// moduleDifferences says for each endpoint how the module differs from the code of its server.
type moduleDifferences map[module.Pattern]string

// Declarations asks the servers of a generated module what they declare, to find out whether module
// and code differ. That happens in the middle of a deployment, and is a fault only if it lasts.
type Declarations struct {
	State  *lifecycle.State
	Book   *failures.Book
	Module func() *module.Module // the current one, for any goroutine
	Log    *slog.Logger
	// Differences asks the server of an endpoint; see invoker.Differences.
	Differences func(context.Context, *module.Module, *module.Endpoint) ([]string, error)

	found moduleDifferences // as Run has posted them last
}

// Run compares the module with what its servers declare, until ctx is done.
func (p *Declarations) Run(ctx context.Context) {
	var (
		compared *module.Module
		known    moduleDifferences
		next     time.Time
		failed   int // comparisons in a row at which a server has not answered
	)
	for running := true; running; running = backoff.Sleep(ctx, CompareSoon) {
		m := p.Module()
		if m == compared && time.Now().Before(next) {
			continue
		}
		found, complete := p.compareDeclarations(ctx, m, known)
		if !maps.Equal(found, known) {
			p.State.Post(func() { p.found = found })
		}
		compared, known = m, found
		switch {
		case !complete:
			failed++
			next = time.Now().Add(backoff.After(failed, CompareSoon, CompareEvery))
		case len(found) == 0:
			failed, next = 0, time.Now().Add(CompareEvery)
		default:
			failed, next = 0, time.Time{}
		}
	}
}

// compareDeclarations asks each endpoint once. One that does not answer keeps what was known of it.
func (p *Declarations) compareDeclarations(ctx context.Context, m *module.Module, known moduleDifferences) (found moduleDifferences, complete bool) {
	found, complete = moduleDifferences{}, true
	for i := range m.Endpoints {
		e := &m.Endpoints[i]
		if e.Wiring == "" || e.Transport.Kind == module.TransportInProcess { // Code in the process has generated the module.
			continue
		}
		list, err := p.Differences(ctx, m, e)
		text := strings.Join(list, "; ")
		if err != nil {
			p.Log.Debug("could not compare the module with the code", "endpoint", e.Functions.String(), "error", err)
			text, complete = known[e.Functions], false
		}
		if text == "" {
			continue
		}
		found[e.Functions] = text
		if text != known[e.Functions] {
			p.Log.Warn("module and code differ", "endpoint", e.Functions.String(), "differences", text, "advice", finishDeployment)
		}
	}
	return found, complete
}

// Hindrances returns a hindrance for each stream whose messages wait for a deployment, and
// for each endpoint whose server declares something else than the module.
func (p *Declarations) Hindrances() (list []control.Hindrance) {
	for _, held := range p.Book.AwaitingDeployment() {
		h := control.Hindrance{
			Kind: control.HindranceCodeDiffers, What: fmt.Sprintf("module and code differ, so failed messages of %s wait", held.Function),
			Since: health.TimeOrNil(held.Since), Advice: finishDeployment + "; the workers try again by themselves",
		}
		if held.NoWiring {
			h.What = fmt.Sprintf("the server sends no header Statefun-Wiring, so failed messages of %s wait", held.Function)
			h.Why = "without the header, the workers cannot tell whether the code fits the module"
			h.Advice = "Let the proxy pass the header on. For a server of your own, " +
				"or to do without this check, override the endpoint with wiring: null"
		}
		if held.Topic != "" {
			h.What = fmt.Sprintf("records of topic %s wait for %s, because the module that read them and the code differ", held.Topic, held.Function)
			h.Advice = "Finish the deployment. After a rollback, deploy code that reads them, or skip them"
		}
		list = append(list, h)
	}
	for _, e := range p.Module().Endpoints {
		if why := p.found[e.Functions]; why != "" {
			list = append(list, control.Hindrance{
				Kind: control.HindranceCodeDiffers, What: fmt.Sprintf("module and code differ for %s, and the workers follow the module", e.Functions), Why: why,
				Advice: finishDeployment + ". Give a value that depends on the environment as a placeholder or an override",
			})
		}
	}
	return list
}
