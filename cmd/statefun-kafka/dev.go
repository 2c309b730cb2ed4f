package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

type devFlags struct {
	module            moduleFlags
	worker            workerFlags
	broker            brokerFlags
	registry          devRegistryFlags
	addr              string
	ingressPartitions int32
}

func newDev(p *program) *cobra.Command {
	var flags devFlags
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a worker and a development broker in one process",
		Long: `Run a worker and an embedded Kafka broker in one process, to try out functions.

The broker replaces every Kafka address in the module. It creates the ingress topics of the module, and an egress topic
when a function first writes to it. Other programs can use it too: the log shows its address as broker=HOST:PORT.

If the module has schema registries, an embedded one replaces them. It has the schemas of --schema, and those that other programs
register at the printed address.

HTTP requests of functions are made as by "run", so they reach the services that the module names. Web clients can send requests
to the addresses of its HTTP ingresses.

Open the printed address in a browser for a console with live traffic, failures and state.

The broker keeps its records in memory. They are lost when it stops, and the next start empties the state folder as well.
Changes of the module files are applied while it runs. If functions do not answer, run statefun-kafka doctor: under "endpoints" it says whether they can be reached.`,
		Example: `  statefun-kafka dev --module module.yaml
  statefun-kafka dev --module module.yaml --topic greetings:4
  statefun-kafka dev --module module.yaml --schema orders-value=order.avsc
  statefun-kafka dev --module module.yaml --broker-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0   # free ports, the log shows them`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.registry.asked = cmd.Flags().Changed(registryAddrFlag)
			return runDev(cmd.Context(), p, flags)
		},
	}
	flags.module.addWithoutBrokers(cmd.Flags())
	flags.module.addStrict(cmd.Flags())
	flags.worker.add(cmd.Flags(), "", "folder of the worker's state; default: ./statefun-data-dev/APPLICATION", true)
	flags.broker.add(cmd.Flags())
	flags.registry.add(cmd.Flags())
	addHostPort(cmd.Flags(), &flags.addr, "broker-addr", "127.0.0.1:9092", "address of the broker; port 0 picks a free port")
	cmd.Flags().Int32Var(&flags.ingressPartitions, "ingress-partitions", 0,
		"partitions of the ingress topics; default: as many as the module gives the application, else 4")
	return cmd
}

func runDev(ctx context.Context, p *program, flags devFlags) error {
	flags.module.brokers, flags.module.oneCluster = []string{flags.addr}, true // beats what the module says; the port is settled below
	m, err := flags.module.load(p)
	if err != nil {
		return err
	}
	files, err := flags.registry.read()
	if err != nil {
		return err
	}
	c := flags.broker.config(p, flags.addr)
	c.AutoCreate = true
	b, err := broker.Start(c)
	if err != nil {
		return nameFlag(err, "broker-addr")
	}
	defer b.Close()
	registry, stopRegistry, err := flags.registry.start(p, m, files, c.DataDir) // AFTER the broker, which locks that folder
	if err != nil {
		return err
	}
	defer stopRegistry()
	atBroker := func(m *module.Module) *module.Module {
		m = kafka.WithoutSecurity(m) // the embedded broker asks for none
		m.Brokers = []string{b.Addr()}
		return atRegistry(m, registry)
	}
	m = atBroker(m)
	if flags.worker.stateDir == "" {
		// Not the default of run: that folder may hold the state of a worker on a real Kafka, and is not for wiping.
		flags.worker.stateDir = filepath.Join("statefun-data-dev", m.Application.ID)
	}
	if err := createTopics(ctx, p, m, flags.ingressPartitions); err != nil {
		return err
	}
	forget := func() {}
	defer func() { forget() }()
	flags.worker.admin.invite = func(console string) {
		forget = noteDevelopment(p, m.Application.ID, console)
		fmt.Fprintf(p.out, "See what happens in a browser: %s\n", console)
	}
	return flags.worker.run(ctx, p, &flags.module, worker.Config{
		Module: m, Brokers: m.Brokers, CreateTopics: true, WipeOtherCluster: true,
		Reload: func() (*module.Module, error) {
			m, err := flags.module.again(p)
			if err != nil {
				return nil, err
			}
			return atBroker(m), nil
		},
	})
}

// createTopics makes the topics before the worker starts, so that other programs can produce as soon as the broker is there.
func createTopics(ctx context.Context, p *program, m *module.Module, ingressPartitions int32) error {
	cl, err := kafkaCluster{brokers: m.Brokers, module: m}.reader(p)
	if err != nil {
		return err
	}
	defer cl.Close()
	plan, err := topics.New(ctx, cl, m, topics.Options{CreateIngress: true, IngressPartitions: ingressPartitions})
	if err != nil {
		return err
	}
	return plan.Create(ctx, cl)
}
