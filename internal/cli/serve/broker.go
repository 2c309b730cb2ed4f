package serve

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
)

// brokerFlags are the flags for the embedded broker that broker and dev share.
type brokerFlags struct {
	advertise    string
	dataDir      string
	kafkaVersion string
	topics       cli.TopicsFlag
}

func (b *brokerFlags) add(flags *pflag.FlagSet) {
	cli.AddHostPort(flags, &b.advertise, "advertise", "", "address that clients connect to; default: the listening address")
	flags.StringVar(&b.dataDir, "data-dir", "", "keep the records in this folder after a clean stop; NOT durable: a kill can damage the last transaction")
	flags.Var(cli.CheckedString{Text: &b.kafkaVersion, TypeName: "RELEASE", Check: checkKafkaRelease}, "kafka-version",
		"behave like this release of Kafka, for example 3.9")
	flags.Var(&b.topics, "topic", "topic to create at the start, like greetings:8; with 4 partitions if no number is given; can be repeated")
}

func (b *brokerFlags) config(p *cli.Program, addr string) broker.Config {
	return broker.Config{
		Addr: addr, Advertise: b.advertise, DataDir: b.dataDir, KafkaVersion: b.kafkaVersion, Topics: b.topics.Topics,
		DefaultPartitions: cli.DefaultPartitions, Logger: p.Log, Listen: p.Network.Listen,
	}
}

// suggestAddrFlag extends an error about a port in use with the flag that chooses another port.
func suggestAddrFlag(err error, flag string) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w, with --%s", err, flag)
	}
	return err
}

// NewBroker returns the command broker.
func NewBroker(p *cli.Program) *cobra.Command {
	var flags brokerFlags
	var addr string
	var autoCreate bool
	cmd := &cobra.Command{
		Use:   "broker",
		Short: "Run only the embedded development broker",
		Long: `Run only the embedded development broker, until Ctrl-C or SIGTERM.

It speaks the Kafka protocol, so workers and any Kafka client can use it. It is for development:
one node, no authentication, in memory unless --data-dir is given, and not crash-safe even then.`,
		Example: `  statefun-kafka broker --topic names:4 --topic greetings:4
  statefun-kafka broker --addr 127.0.0.1:0                                 # a free port, logged as broker=HOST:PORT
  statefun-kafka broker --addr 0.0.0.0:9092 --advertise my-laptop:9092     # for containers and other machines`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c := flags.config(p, addr)
			c.AutoCreate = autoCreate
			b, err := broker.Start(c)
			if err != nil {
				return suggestAddrFlag(err, "addr")
			}
			defer b.Close()
			<-cmd.Context().Done()
			p.Log.Info("stopped")
			return nil
		},
	}
	cli.AddHostPort(cmd.Flags(), &addr, "addr", "127.0.0.1:9092", "address to listen on; port 0 picks a free port")
	cmd.Flags().BoolVar(&autoCreate, "auto-create", false, "create a missing topic when a client asks for it and allows that")
	flags.add(cmd.Flags())
	return cmd
}

func checkKafkaRelease(s string) error {
	if kversion.FromString(s) == nil {
		return errors.New("want a release of Kafka, like 3.9 or 4.1")
	}
	return nil
}
