package serve

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

type devFlags struct {
	module            cli.ModuleFlags
	worker            workerFlags
	broker            brokerFlags
	registry          devRegistryFlags
	addr              string
	ingressPartitions int32
}

// NewDev returns the command dev.
func NewDev(p *cli.Program) *cobra.Command {
	var flags devFlags
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a worker and a development broker in one process",
		Long: `Run a worker and an embedded Kafka broker in one process, to try out functions.

The broker replaces every Kafka address in the module, and creates its topics as needed.
Other programs can use it too: the log shows its address as broker=HOST:PORT.

An embedded registry replaces the module's schema registries. It has the schemas of --schema, and those
registered at the printed address.

HTTP requests of functions reach the module's real services. Web clients need no token, nor does the console at the printed address.

The broker keeps its records only in memory, so each start empties the state folder.
Changes of the module files are applied while it runs.`,
		Example: `  statefun-kafka dev --module module.yaml
  statefun-kafka dev --module module.yaml --topic greetings:4
  statefun-kafka dev --module module.yaml --schema orders-value=order.avsc
  statefun-kafka dev --module module.yaml --broker-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0   # free ports, the log shows them`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.registry.addrGiven = cmd.Flags().Changed(registryAddrFlag)
			ctx, stop := context.WithCancel(cmd.Context())
			defer stop()
			stopWithParent(p, stop)
			return runDev(ctx, p, flags)
		},
	}
	flags.module.AddWithoutBrokers(cmd.Flags())
	flags.module.AddStrict(cmd.Flags())
	flags.worker.add(cmd.Flags(), "", "folder of the worker's state; default: ./statefun-data-dev/APPLICATION", true)
	flags.broker.add(cmd.Flags())
	flags.registry.add(cmd.Flags())
	cli.AddHostPort(cmd.Flags(), &flags.addr, "broker-addr", "127.0.0.1:9092", "address of the broker; port 0 picks a free port")
	cmd.Flags().Int32Var(&flags.ingressPartitions, "ingress-partitions", 0,
		"partitions of the ingress topics; default: as many as the module gives the application, else 4")
	return cmd
}

// stopWithInput is set by the Python command, which starts dev with a pipe as its standard input. The system closes that pipe however the command
// ends. The Python command of 0.9.0 sets this name too.
const stopWithInput = "_STATEFUN_KAFKA_STOP_WITH_INPUT"

// stopWithParent calls stop at the end of standard input, if the parent has asked for that.
func stopWithParent(p *cli.Program, stop func()) {
	if _, asked := p.LookupEnv(stopWithInput); !asked {
		return
	}
	go func() { // Nobody waits for it: a read of standard input cannot be interrupted, and ends with the process.
		_, _ = io.Copy(io.Discard, p.In) // An error ends the input too.
		stop()
	}()
}

func runDev(ctx context.Context, p *cli.Program, flags devFlags) error {
	flags.module.Brokers, flags.module.OneCluster = []string{flags.addr}, true // atBroker sets the real port
	m, err := flags.module.Load(p)
	if err != nil {
		return err
	}
	askForBacklogOrder(p, m)
	files, err := flags.registry.read()
	if err != nil {
		return err
	}
	c := flags.broker.config(p, flags.addr)
	c.AutoCreate = true
	b, err := broker.Start(c)
	if err != nil {
		return suggestAddrFlag(err, "broker-addr")
	}
	defer b.Close()
	registry, stopRegistry, err := flags.registry.start(p, m, files, c.DataDir) // after the broker, which locks the data folder
	if err != nil {
		return err
	}
	defer stopRegistry()
	atBroker := func(m *module.Module) *module.Module {
		m = kafka.WithoutSecurity(m) // the embedded broker has neither TLS nor SASL
		m.Brokers = []string{b.Addr()}
		return cli.WithRegistry(m, registry)
	}
	m = atBroker(m)
	if flags.worker.stateDir == "" {
		// dev wipes its folder. The default folder of run may hold the state of a worker on a real Kafka.
		flags.worker.stateDir = filepath.Join("statefun-data-dev", m.Application.ID)
	}
	if err := createTopics(ctx, p, m, flags.ingressPartitions); err != nil {
		return err
	}
	removeNote := func() {}
	defer func() { removeNote() }()
	flags.worker.admin.onListen = func(console string) {
		flags.worker.admin.addr = withPortOf(flags.worker.admin.addr, console) // A worker that replaces this one keeps a free port.
		removeNote = cli.WriteDevNote(p, m.Application.ID, console)
		fmt.Fprintf(p.Out, "See what happens in a browser: %s\n", console)
	}
	return flags.runWorkers(ctx, p, worker.Config{
		Module: m, Brokers: m.Brokers, CreateTopics: true, WipeOtherCluster: true,
		Reload: func() (*module.Module, error) {
			m, err := flags.module.Read(p)
			if err != nil {
				return nil, err
			}
			return atBroker(m), nil
		},
	})
}

// createTopics creates the topics before the worker starts, so that other programs can produce as soon as the broker is up.
func createTopics(ctx context.Context, p *cli.Program, m *module.Module, ingressPartitions int32) error {
	cl, err := cli.Cluster{Brokers: m.Brokers, Module: m}.OpenReader(p)
	if err != nil {
		return err
	}
	defer cl.Close()
	plan, err := topics.New(ctx, cl, m, topics.Options{CreateIngress: true, IngressPartitions: ingressPartitions})
	if err != nil {
		return err
	}
	plan.AcceptLoss = true
	return plan.Create(ctx, cl)
}
