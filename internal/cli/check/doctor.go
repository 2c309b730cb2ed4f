package check

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/doctor"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

type doctorFlags struct {
	application        cli.ApplicationFlags
	egress             []string
	partitions         int32
	maxStop            time.Duration
	sessionTimeout     time.Duration
	transactionTimeout time.Duration
	endpoints          bool
	strict             bool
	timeout            time.Duration
}

// NewDoctor returns the command doctor.
func NewDoctor(p *cli.Program) *cobra.Command {
	var flags doctorFlags
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check that Kafka and the module are set up correctly",
		Long: `Check that Kafka and the module are set up correctly, and print what to change.

It checks brokers, features, replication, limits, topics, access rights, clocks, open transactions and the consumer group. It asks
each schema registry for the subjects of the module, connects once to each endpoint and service, and fetches a token for each log-in.
It changes nothing, and calls no function or service.
Run it as the Kafka user of the workers, to check their rights.

The exit code is 1 if a check is broken, or a function or canary cannot be reached. Other warnings and unknown results give 0,
and with --strict warnings give 1. It is 2 for wrong usage or an invalid module.

For a Go program, which has no module, give --application-id and --brokers. The first line of the report says what was not
checked.`,
		Example: `  statefun-kafka doctor --module module.yaml
  statefun-kafka doctor --module module.yaml --brokers kafka-1:9092,kafka-2:9092 --topic greetings --strict
  statefun-kafka doctor --module module.yaml --output json
  statefun-kafka doctor --application-id shop --brokers kafka:9092     # for a Go program`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runDoctor(cmd.Context(), p, flags) },
	}
	flags.application.Add(cmd.Flags())
	flags.application.AddFunctionToken(cmd.Flags())
	cmd.Flags().StringSliceVarP(&flags.egress, "topic", "t", nil, "egress topic to check too; can be repeated")
	cmd.Flags().Int32Var(&flags.partitions, "partitions", 0, "partitions of the application; default: from the module, else as many as its topics have")
	cmd.Flags().DurationVar(&flags.maxStop, "max-stop", 72*time.Hour,
		"how long the application may be stopped: topics and brokers must keep records and offsets for longer")
	cmd.Flags().DurationVar(&flags.sessionTimeout, "session-timeout", 0, "session timeout of the workers; default: from the module, else the workers' own")
	cmd.Flags().DurationVar(&flags.transactionTimeout, "transaction-timeout", 0,
		"transaction timeout of the workers; default: their own. For Go programs that set another")
	cmd.Flags().BoolVar(&flags.endpoints, "endpoints", true, "connect to the endpoints of the functions, to the services of HTTP egresses, and to token servers")
	cmd.Flags().BoolVar(&flags.strict, "strict", false, "exit with 1 for warnings too")
	cmd.Flags().DurationVar(&flags.timeout, "timeout", 60*time.Second, "give up after this time; checks that are not done by then are unknown")
	return cmd
}

func runDoctor(ctx context.Context, p *cli.Program, flags doctorFlags) error {
	app, err := flags.application.Open(p)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, flags.timeout)
	defer cancel()
	if err := app.ChooseID(ctx); err != nil && !kafka.Unreachable(err) { // the report tells of unreachable brokers
		return err
	}
	facts, err := doctor.Gather(ctx, app.Reading, doctor.Settings{
		Module: app.Module, Egress: app.Module.OutputTopics(flags.egress...),
		Partitions: flags.partitions, MaxStop: flags.maxStop, Endpoints: flags.endpoints,
		SessionTimeout: flags.sessionTimeout, TransactionTimeout: flags.transactionTimeout, Dial: p.Network.Dial,
	})
	if err != nil {
		return err
	}
	report := doctor.Judge(facts)
	for i := range report.Findings {
		f := &report.Findings[i]
		f.Found, f.Advice = p.CompleteCommands(f.Found), p.CompleteCommands(f.Advice)
	}
	print := report.Print
	if app.AsJSON {
		print = report.PrintJSON
	}
	if err := print(p.Out); err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	if report.Count(doctor.Broken) > 0 || report.Unreached() > 0 || flags.strict && report.Count(doctor.Warning) > 0 {
		return cli.ErrReported
	}
	return nil
}
