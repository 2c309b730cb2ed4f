package main

import (
	"context"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// applicationFlags are the flags of the commands that work on the topics of an application, and not through its workers: doctor, topics,
// rescale, backup, restore, state export and state import.
type applicationFlags struct {
	module moduleFlags
	output outputFlag
}

// add defines the flags that choose the application and its cluster, and --output.
func (f *applicationFlags) add(flags *pflag.FlagSet) {
	f.module.addForCluster(flags)
	f.output.add(flags)
}

// openedApplication is an application with the settings for clients of its cluster.
type openedApplication struct {
	module             *module.Module // bare if the flags name only an id and brokers, as for a Go program
	reading, producing kafka.Settings
	asJSON             bool // --output is json

	p       *program
	cluster kafkaCluster
}

// open reads the module and the client settings. It does not connect to the cluster.
func (f *applicationFlags) open(p *program) (*openedApplication, error) {
	asJSON, err := f.output.json()
	if err != nil {
		return nil, err
	}
	a := &openedApplication{p: p, asJSON: asJSON}
	if a.module, err = f.module.loadOrBare(p); err != nil {
		return nil, err
	}
	if a.cluster, err = f.module.cluster(a.module); err != nil {
		return nil, err
	}
	a.reading, a.producing, err = a.cluster.settings(p)
	return a, err
}

// connect waits for a broker and calls chooseID. The caller closes the client.
func (a *openedApplication) connect(ctx context.Context) (*kgo.Client, error) {
	cl, err := a.reading.Open()
	if err != nil {
		return nil, err
	}
	if err = a.cluster.reach(ctx, a.p, cl); err == nil {
		err = a.chooseID(ctx)
	}
	if err != nil {
		cl.Close()
		return nil, err
	}
	return cl, nil
}

// chooseID asks the cluster for the id of the application if the module has several candidates. Most modules have only one.
func (a *openedApplication) chooseID(ctx context.Context) error {
	m := a.module
	if m.Bare || len(m.Candidates) == 0 {
		return nil
	}
	cl, err := a.reading.Open()
	if err != nil {
		return err
	}
	defer cl.Close()
	chosen, err := topics.ChooseApplication(ctx, cl, m)
	if err != nil {
		return err
	}
	a.p.log.Info("the ingresses have several consumer groups: using one of them as the application id", "application", chosen.ID, "candidates", m.Candidates)
	a.module = m.WithApplicationID(chosen.ID)
	return nil
}

// discoverTopics gives a bare module the topics that its application has on the cluster.
func (a *openedApplication) discoverTopics(ctx context.Context, cl *kgo.Client) (err error) {
	if a.module.Bare {
		a.module, err = topics.Discover(ctx, cl, a.module)
	}
	return err
}
