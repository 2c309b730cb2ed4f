// Package commands lists the commands of statefun-kafka, in the groups in which the help shows them.
package commands

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/admin"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/check"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/records"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/serve"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/transfer"
)

// NewRoot returns the command statefun-kafka with all commands below it.
func NewRoot(p *cli.Program) *cobra.Command {
	root := &cobra.Command{
		Use:   "statefun-kafka",
		Short: "Stateful functions on Kafka",
		Long: `Run stateful functions on Kafka. You need a Kafka cluster, and functions that are served over HTTP.

The file module.yaml connects topics and functions, and has the URLs of the functions.
Every flag can also be set as an environment variable: --state-dir is STATEFUN_STATE_DIR.
Flags override environment variables, and both override the module.`,
		Example: `  statefun-kafka dev --module module.yaml                         # worker and broker in one process
  statefun-kafka send --module module.yaml ada=hello              # write a record to the ingress topic
  statefun-kafka tail --module module.yaml --topic greetings      # read the output of the functions
  statefun-kafka run --module module.yaml --brokers kafka:9092    # a worker on a real Kafka`,
	}
	root.SetHelpCommandGroupID("run")
	root.SetCompletionCommandGroupID("run")
	addGroup(root, "run", "Run an application, and set it up:",
		serve.NewRun(p), serve.NewDev(p), serve.NewBroker(p),
		check.NewValidate(p), check.NewSchema(p), check.NewTopics(p), check.NewDoctor(p), check.NewRehearse(p), check.NewHealth(p),
		records.NewSend(p), records.NewTail(p), records.NewBench(p),
		transfer.NewRescale(p), transfer.NewBackup(p), transfer.NewRestore(p), transfer.NewRecover(p),
		cli.NewVersion(p), cli.NewMan(), cli.NewReference())
	addGroup(root, "inspect", "Inspect a running application:",
		admin.NewStatus(p), admin.NewConsole(p), admin.NewFunctions(p), admin.NewAddresses(p), admin.NewAddress(p), admin.NewCalls(p), admin.NewDeadLetters(p),
		transfer.NewWorkflows(p, admin.NewWorkflowsList(p), admin.NewWorkflowsShow(p), admin.NewWorkflowsCancel(p), admin.NewWorkflowsRetry(p),
			admin.NewWorkflowsRestart(p)),
		admin.NewBacklog(p), admin.NewWorkers(p), admin.NewPartitions(p), admin.NewEvents(p), admin.NewAudit(p))
	addGroup(root, "change", "Change a running application:", slices.Concat(admin.NewRetrySkipPauseResume(p), admin.NewReplayDrop(p), []*cobra.Command{
		admin.NewState(p, transfer.NewStateExport(p), transfer.NewStateImport(p)),
		admin.NewTimers(p), admin.NewRequests(p), admin.NewOperations(p), admin.NewReload(p),
	})...)
	return root
}

// addGroup adds commands that the help lists under one title.
func addGroup(root *cobra.Command, id, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: id, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = id
		root.AddCommand(cmd)
	}
}
