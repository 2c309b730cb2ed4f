package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/doctor"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

type topicsFlags struct {
	application       applicationFlags
	create            bool
	createIngress     bool
	partitions        int32
	ingressPartitions int32
	replication       int16
	egress            topicsValue
	timeout           time.Duration
}

func newTopics(p *program) *cobra.Command {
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
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return runTopics(cmd.Context(), p, flags) },
	}
	flags.application.add(cmd.Flags())
	cmd.Flags().BoolVar(&flags.create, "create", false, "create missing topics")
	cmd.Flags().BoolVar(&flags.createIngress, "create-ingress", false, "with --create, create missing ingress topics too")
	cmd.Flags().Int32Var(&flags.partitions, "partitions", 0, "partitions of the application; default: from the module, else as many as its largest ingress topic has")
	cmd.Flags().Int32Var(&flags.ingressPartitions, "ingress-partitions", 0, "partitions of new ingress topics; default: as many as the application has, else 4")
	cmd.Flags().Int16Var(&flags.replication, "replication", 0, "replication factor of new topics; default: set by the brokers")
	cmd.Flags().Var(&flags.egress, "topic", "egress topic to create too, like greetings:8; with 4 partitions if no number is given; can be repeated")
	cmd.Flags().DurationVar(&flags.timeout, "timeout", 60*time.Second, "give up after this time")
	printsJSON(cmd, byFlagOrVariable)
	return cmd
}

func runTopics(ctx context.Context, p *program, flags topicsFlags) error {
	app, err := flags.application.open(p)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, flags.timeout)
	defer cancel()
	cl, err := app.connect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := app.discoverTopics(ctx, cl); err != nil {
		return err
	}
	plan, err := topics.New(ctx, cl, app.module, flags.options())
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
		err = plan.CheckImported()
	}
	if err == nil {
		err = doctor.CheckLayout(ctx, cl, plan)
	}
	if app.module.Bare && len(plan.Topics) == 0 { // there is nothing to show of an application that is not there
		return err
	}
	for i, warning := range plan.Warnings {
		plan.Warnings[i] = p.advice(warning)
	}
	var printErr error
	if app.asJSON {
		printErr = printPlanJSON(p, plan, missing, err)
	} else {
		printErr = printPlanText(p, plan, missing)
	}
	switch {
	case printErr != nil:
		return printErr
	case err != nil:
		return asPrinted(err)
	}
	return nil
}

func (f *topicsFlags) options() topics.Options {
	opt := topics.Options{
		Partitions: f.partitions, Replication: f.replication,
		// Without --create a missing ingress topic is shown as one that would be created only where it would be.
		CreateIngress: f.createIngress, IngressPartitions: f.ingressPartitions, Optional: true,
	}
	for _, t := range f.egress.list {
		opt.Egress = append(opt.Egress, topics.Topic{Name: t.Name, Partitions: t.Partitions})
	}
	return opt
}

func printPlanText(p *program, plan *topics.Plan, missing map[string]bool) error {
	fmt.Fprintf(p.out, "application %s, %d partitions, transaction version %d\n\n", plan.ApplicationID, plan.Partitions, plan.TransactionVersion)
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TOPIC\tROLE\tPARTITIONS\tREPLICATION\tSTATE\tSETTINGS")
	for _, t := range plan.Topics {
		replication := fmt.Sprint(t.Replication)
		if t.Replication < 0 {
			replication = "broker's"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\n", t.Name, t.Role, t.Partitions, replication, stateOf(t, missing), settings(t.Configs))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, warning := range plan.Warnings {
		fmt.Fprintf(p.out, "\nwarning: %s\n", warning)
	}
	if not := plan.NotChecked(); not != "" {
		fmt.Fprintf(p.out, "\n%s\n", not)
	}
	return nil
}

// stateOf tells those that exist now from those that were missing before.
func stateOf(t topics.Topic, missing map[string]bool) string {
	switch {
	case t.Exists && missing[t.Name]:
		return "created"
	case t.Exists:
		return "exists"
	}
	return "missing"
}

func settings(configs map[string]string) string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		list = append(list, key+"="+configs[key])
	}
	return strings.Join(list, " ")
}

// printPlanJSON writes the topics, with the error that came up over them.
func printPlanJSON(p *program, plan *topics.Plan, missing map[string]bool, wrong error) error {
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
		Application        string   `json:"application"`
		Partitions         int32    `json:"partitions"`
		TransactionVersion int      `json:"transactionVersion"`
		Topics             []topic  `json:"topics"`
		Warnings           []string `json:"warnings"`
		NotChecked         string   `json:"notChecked,omitempty"`
		Error              *failure `json:"error,omitempty"`
	}{plan.ApplicationID, plan.Partitions, plan.TransactionVersion, nil, append([]string{}, plan.Warnings...), plan.NotChecked(), nil}
	if wrong != nil {
		out.Error = asFailure(wrong, exitCodeOf(wrong), p.say(wrong))
	}
	for _, t := range plan.Topics {
		out.Topics = append(out.Topics, topic{t.Name, t.Role, t.Partitions, t.Replication, t.Exists, t.Exists && missing[t.Name], t.Configs})
	}
	return printDocument(p.out, out)
}
