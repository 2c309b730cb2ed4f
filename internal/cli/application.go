package cli

import (
	"context"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// ApplicationFlags are the flags of the commands that work on the topics of an application, and not through its workers: doctor, topics,
// rescale, backup, restore, state export and state import.
type ApplicationFlags struct {
	module ModuleFlags
	Output OutputFlag
}

// Add defines the flags that choose the application and its cluster, and --output.
func (f *ApplicationFlags) Add(flags *pflag.FlagSet) {
	f.module.AddForCluster(flags)
	f.Output.Add(flags)
}

// AddFunctionToken is ModuleFlags.AddFunctionToken.
func (f *ApplicationFlags) AddFunctionToken(flags *pflag.FlagSet) { f.module.AddFunctionToken(flags) }

// Application is an application with the settings for clients of its cluster.
type Application struct {
	Module             *module.Module // bare if the flags name only an id and brokers, as for a Go program
	Reading, Producing kafka.Settings
	AsJSON             bool // --output is json

	p       *Program
	cluster Cluster
}

// Open reads the module and the client settings. It does not connect to the cluster.
func (f *ApplicationFlags) Open(p *Program) (*Application, error) {
	asJSON, err := f.Output.IsJSON()
	if err != nil {
		return nil, err
	}
	a := &Application{p: p, AsJSON: asJSON}
	if a.Module, err = f.module.loadOrBare(p); err != nil {
		return nil, err
	}
	if a.cluster, err = f.module.Cluster(a.Module); err != nil {
		return nil, err
	}
	a.Reading, a.Producing, err = a.cluster.settings(p)
	return a, err
}

// Connect waits for a broker and calls ChooseID. The caller closes the client.
func (a *Application) Connect(ctx context.Context) (*kgo.Client, error) {
	cl, err := a.Reading.Open()
	if err != nil {
		return nil, err
	}
	if err = a.cluster.AwaitBroker(ctx, a.p, cl); err == nil {
		err = a.ChooseID(ctx)
	}
	if err != nil {
		cl.Close()
		return nil, err
	}
	return cl, nil
}

// ChooseID asks the cluster for the id of the application if the module has several candidates. Most modules have only one.
func (a *Application) ChooseID(ctx context.Context) error {
	m := a.Module
	if m.Bare || len(m.Candidates) == 0 {
		return nil
	}
	cl, err := a.Reading.Open()
	if err != nil {
		return err
	}
	defer cl.Close()
	chosen, err := topics.ChooseApplication(ctx, cl, m)
	if err != nil {
		return err
	}
	a.p.Log.Info("the ingresses have several consumer groups: using one of them as the application id", "application", chosen.ID, "candidates", m.Candidates)
	a.Module = m.WithApplicationID(chosen.ID)
	return nil
}

// DiscoverTopics gives a bare module the topics that its application has on the cluster.
func (a *Application) DiscoverTopics(ctx context.Context, cl *kgo.Client) (err error) {
	if a.Module.Bare {
		a.Module, err = topics.Discover(ctx, cl, a.Module)
	}
	return err
}
