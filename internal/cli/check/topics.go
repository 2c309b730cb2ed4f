package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/doctor"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

type topicsFlags struct {
	application       cli.ApplicationFlags
	create            bool
	createIngress     bool
	workflows         bool
	partitions        int32
	ingressPartitions int32
	replication       int16
	egress            cli.TopicsFlag
	timeout           time.Duration
}

// NewTopics returns the command topics.
func NewTopics(p *cli.Program) *cobra.Command {
	var flags topicsFlags
	cmd := &cobra.Command{
		Use:   "topics",
		Short: "Show, check and create the topics of an application",
		Long: `Show the topics of an application, as they are or as they would be created, and check their settings.

For a wrong setting it prints the command that fixes it. With --create it creates missing topics, as a worker does when it
starts. It creates missing ingress topics only with --create-ingress.

For a Go program, which has no module, give --application-id and --brokers. The topics are then found on the cluster, if the
application has run there. The last line says what was not checked.`,
		Example: `  statefun-kafka topics --module module.yaml
  statefun-kafka topics --module module.yaml --create --replication 3
  statefun-kafka topics --module module.yaml --create --create-ingress --topic greetings:4
  statefun-kafka topics --application-id shop --brokers kafka:9092     # for a Go program
  statefun-kafka topics --application-id shop --brokers kafka:9092 --create --partitions 8   # before its first start`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runTopics(cmd.Context(), p, flags) },
	}
	flags.application.Add(cmd.Flags())
	cmd.Flags().BoolVar(&flags.create, "create", false, "create missing topics")
	cmd.Flags().BoolVar(&flags.createIngress, "create-ingress", false, "with --create, create missing ingress topics too")
	cmd.Flags().BoolVar(&flags.workflows, "workflows", false, "the application has workflows: include the topic of their runs, even if it does not exist yet")
	cmd.Flags().Int32Var(&flags.partitions, "partitions", 0, "partitions of the application; default: from the module, else as many as its largest ingress topic has")
	cmd.Flags().Int32Var(&flags.ingressPartitions, "ingress-partitions", 0, "partitions of new ingress topics; default: as many as the application has, else 4")
	cmd.Flags().Int16Var(&flags.replication, "replication", 0, "replication factor of new topics; default: set by the brokers")
	cmd.Flags().Var(&flags.egress, "topic", "egress topic to create too, like greetings:8; with 4 partitions if no number is given; can be repeated")
	cmd.Flags().DurationVar(&flags.timeout, "timeout", 60*time.Second, "give up after this time")
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	return cmd
}

func runTopics(ctx context.Context, p *cli.Program, flags topicsFlags) error {
	app, err := flags.application.Open(p)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, flags.timeout)
	defer cancel()
	cl, err := app.Connect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := app.DiscoverTopics(ctx, cl); err != nil {
		return err
	}
	plan, err := topics.New(ctx, cl, app.Module, flags.options(app.Module))
	if plan == nil {
		return err
	}
	missing := map[string]bool{}
	if err == nil && flags.create {
		for _, t := range plan.Missing() {
			missing[t.Name] = true
		}
		err = plan.Create(ctx, cl)
	}
	if err == nil {
		err = plan.CheckDeleted(ctx, cl)
	}
	if err == nil {
		err = plan.CheckImported()
	}
	if err == nil {
		err = doctor.CheckLayout(ctx, cl, plan)
	}
	if app.Module.Bare && len(plan.Topics) == 0 { // the application does not exist, so there is no table
		return err
	}
	for i, warning := range plan.Warnings {
		plan.Warnings[i] = p.CompleteCommands(warning)
	}
	var printErr error
	if app.AsJSON {
		printErr = printPlanJSON(p, plan, missing, err)
	} else {
		printErr = printPlanText(p, plan, missing)
	}
	switch {
	case printErr != nil:
		return printErr
	case err != nil:
		return cli.StderrOnly(err)
	}
	return nil
}

func (f *topicsFlags) options(m *module.Module) topics.Options {
	opt := topics.Options{
		Partitions: f.partitions, Replication: f.replication,
		// Without --create too, the plan has a missing ingress topic only if --create would create it.
		CreateIngress: f.createIngress, IngressPartitions: f.ingressPartitions, Optional: true, Workflows: f.workflows,
	}
	for _, t := range f.egress.Topics {
		opt.Egress = append(opt.Egress, topics.Topic{Name: t.Name, Partitions: t.Partitions})
	}
	for _, name := range m.OutputTopics() { // They come last, so that the partitions of a flag count.
		opt.Egress = append(opt.Egress, topics.Topic{Name: name})
	}
	return opt
}

func printPlanText(p *cli.Program, plan *topics.Plan, missing map[string]bool) error {
	fmt.Fprintf(p.Out, "application %s, %d partitions, transaction version %d\n\n", plan.ApplicationID, plan.Partitions, plan.TransactionVersion)
	w := tabwriter.NewWriter(p.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TOPIC\tROLE\tPARTITIONS\tREPLICATION\tSTATE\tSETTINGS")
	for _, t := range plan.Topics {
		replication := fmt.Sprint(t.Replication)
		if t.Replication < 0 {
			replication = "broker's"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\n", t.Name, t.Role, t.Partitions, replication, topicState(t, missing), configText(t.Configs))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, warning := range plan.Warnings {
		fmt.Fprintf(p.Out, "\nwarning: %s\n", warning)
	}
	if not := plan.NotChecked(); not != "" {
		fmt.Fprintf(p.Out, "\n%s\n", not)
	}
	return nil
}

// topicState returns the column STATE. missing has the topics that did not exist before --create.
func topicState(t topics.Topic, missing map[string]bool) string {
	switch {
	case t.Exists && missing[t.Name]:
		return "created"
	case t.Exists:
		return "exists"
	}
	return "missing"
}

func configText(configs map[string]string) string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		list = append(list, key+"="+configs[key])
	}
	return strings.Join(list, " ")
}

// printPlanJSON prints the topics, and the error of their check or creation.
func printPlanJSON(p *cli.Program, plan *topics.Plan, missing map[string]bool, planErr error) error {
	type topic struct {
		Name        string            `json:"name"`
		Role        string            `json:"role"`
		Partitions  int32             `json:"partitions"`
		Replication int16             `json:"replication"`
		Exists      bool              `json:"exists"`
		Created     bool              `json:"created,omitempty"`
		Configs     map[string]string `json:"configs"`
	}
	out := struct {
		Application        string       `json:"application"`
		Partitions         int32        `json:"partitions"`
		TransactionVersion int          `json:"transactionVersion"`
		Topics             []topic      `json:"topics"`
		Warnings           []string     `json:"warnings"`
		NotChecked         string       `json:"notChecked,omitempty"`
		Error              *cli.Failure `json:"error,omitempty"`
	}{plan.ApplicationID, plan.Partitions, plan.TransactionVersion, nil, append([]string{}, plan.Warnings...), plan.NotChecked(), nil}
	if planErr != nil {
		out.Error = cli.AsFailure(planErr, cli.ExitCodeOf(planErr), p.ErrorText(planErr))
	}
	for _, t := range plan.Topics {
		out.Topics = append(out.Topics, topic{t.Name, t.Role, t.Partitions, t.Replication, t.Exists, t.Exists && missing[t.Name], t.Configs})
	}
	return cli.PrintJSON(p.Out, out)
}
