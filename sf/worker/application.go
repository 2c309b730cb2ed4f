package worker

import (
	"context"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/gofunctions"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/serving"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// An application gives the commands of statefun-kafka its module and its functions.
type application struct {
	plan    *plan.App
	at      plan.Addresses
	program *cli.Program
}

func newApplication(declared *plan.App) *application {
	a := &application{plan: declared, at: plan.DefaultAddresses}
	a.program = &cli.Program{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, LookupEnv: os.LookupEnv, BuiltIn: &cli.BuiltIn{
		ID: declared.Name, Command: serving.ProgramName(), Module: a.module, Open: a.open,
	}}
	return a
}

// module returns the generated module, with the output topics that this process would write to.
func (a *application) module() []byte {
	_ = a.plan.ExpandOutputs() // Only commands that call the functions need all variables, and Open reports that.
	return a.plan.Module(a.at)
}

// adapt changes the commands that depend on where the functions and the web clients are served.
func (a *application) adapt(cmd *cobra.Command, from *sources) {
	switch cmd.Name() {
	case "run":
		cmd.Short = "Run a worker that calls the functions in its own process"
		cmd.PreRun = func(*cobra.Command, []string) { a.program.BuiltIn.Adapt = a.callInProcess }
	case "doctor":
		cmd.PreRun = func(*cobra.Command, []string) { a.program.BuiltIn.Adapt = a.callInProcessWithoutURL }
	case "bench":
		cmd.PreRun = func(*cobra.Command, []string) { a.program.BuiltIn.Adapt = a.callInProcessWithoutURL }
		return // It serves no web clients.
	case "dev":
		a.adaptDev(cmd, from)
	case "validate":
	default:
		return
	}
	cli.AddHostPort(cmd.Flags(), &a.at.Web, "web-addr", a.at.Web, "address at which the worker serves web clients, if the application has any")
}

func (a *application) open(ctx context.Context) (functions func(traced bool) invoker.Function, server *steps.Server, closeAll func() error, err error) {
	h, err := a.plan.Handler()
	if err != nil {
		return nil, nil, nil, err
	}
	h.Logger = a.program.Log
	closeDependencies, err := a.plan.Open(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	server = statefun.StepServerOf(h)
	closeAll = func() error {
		server.Close() // first, because an attempt that has outlasted the drain still uses the dependencies
		return closeDependencies()
	}
	return func(traced bool) invoker.Function { return gofunctions.Invoker(h, traced) }, server, closeAll, nil
}

// endpoint returns that of the generated module. An override cannot remove it.
func (a *application) endpoint(m *module.Module) *module.Endpoint {
	return &m.Endpoints[slices.IndexFunc(m.Endpoints, func(e module.Endpoint) bool { return e.Functions.String() == a.plan.Name+"/*" })]
}

// callInProcess is all that run changes in the module. So one file of overrides serves both forms.
func (a *application) callInProcess(m *module.Module) error {
	e := a.endpoint(m)
	if e.Canary != nil {
		return module.Errors{{
			Position: e.Position, Message: "an override gives " + e.Functions.String() + " a canary, but run calls these functions in its own process",
			Hint: "for a canary, start both versions with serve, and give statefun-kafka run the output of module",
		}}
	}
	e.Transport, e.URLPathTemplate = module.Transport{Kind: module.TransportInProcess, Call: e.Transport.Call}, ""
	for _, egress := range m.HTTPEgresses { // The egresses of steps keep their ids, so attempts that wait can change between run and serve.
		if egress.Endpoint == nil || egress.Endpoint.Functions != e.Functions {
			continue
		}
		if !strings.HasPrefix(egress.ID.Name, "step.") {
			return module.Errors{{
				Position: egress.Position, Hint: "give url in place of endpoint",
				Message: "HTTP egress " + egress.ID.String() + ": run calls the functions " + e.Functions.String() + " in its own process",
			}}
		}
		*egress.Endpoint = *e
	}
	return nil
}

// callInProcessWithoutURL keeps doctor and bench from looking for a server, unless an override says where one is.
func (a *application) callInProcessWithoutURL(m *module.Module) error {
	if e := a.endpoint(m); e.URLPathTemplate != a.at.Functions || e.Canary != nil {
		return nil
	}
	return a.callInProcess(m)
}
