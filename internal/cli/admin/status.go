package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewStatus returns the command status.
func NewStatus(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var check bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the health of a running application: problems with their next step, workers and backlog",
		Long: `Show the health of a running application: first its problems, each with the next step, then its workers, backlog and schedules.

The exit code is 0 if the application answers. With --check it is 1 if there is a problem.`,
		Example: `  statefun-kafka status
  statefun-kafka status --admin http://worker-0:9090 --token-file token
  statefun-kafka status --check --output json`,
		Args: cli.NoArgs,
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with 1 if there is a problem")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		found, err := s.api.Status(ctx)
		if err != nil {
			return err
		}
		addIfTooOld(found, p.Version)
		if err := s.print(found, func() error { return s.printStatus(found) }); err != nil {
			return err
		}
		if check && !found.Healthy {
			return cli.ErrReported
		}
		return nil
	})
}

// addIfTooOld names the worker that has answered, if it is too old for this program. That worker
// cannot know it, and would say that all is well.
func addIfTooOld(o *adminapi.Status, own string) {
	asked := control.Member{Name: "at this admin address", Version: o.Version}
	if i := slices.IndexFunc(o.Workers, func(m control.Member) bool { return m.Self }); i >= 0 {
		asked.Name = o.Workers[i].Name
	}
	if old := adminapi.OldWorkerTroubles(own, asked); len(old) > 0 {
		o.Healthy, o.Troubles = false, append(old, o.Troubles...)
	}
}

func (s *session) printStatus(o *adminapi.Status) error {
	for i := range o.Troubles {
		t := &o.Troubles[i]
		text := cli.Flatten(t.What)
		if t.Since != nil {
			text += ", since " + cli.Age(time.Since(*t.Since))
		}
		if t.Why != "" {
			text += ": " + cli.Flatten(t.Why)
		}
		fmt.Fprintf(s.Out, "%s\n  next: %s\n\n", text, s.OwnCommands(s.nextStep(t)))
	}
	for _, n := range o.Notes {
		fmt.Fprintf(s.Out, "note: %s, since %s: %s\n  next: %s\n\n", cli.Flatten(n.What), cli.Age(time.Since(n.Since)), cli.Flatten(n.Why),
			s.OwnCommands(cli.Flatten(n.Advice)))
	}
	switch {
	case !o.Healthy:
	case len(o.Unknown) > 0:
		fmt.Fprintln(s.Out, "no problem was found, but not everything could be checked")
	case len(o.Notes) > 0:
		fmt.Fprintln(s.Out, "the application works, with", cli.Count(len(o.Notes), "note"))
	default:
		fmt.Fprintln(s.Out, "all is well")
	}
	for _, unknown := range o.Unknown {
		fmt.Fprintln(s.Out, cli.Flatten(unknown))
	}
	var names []string
	for _, m := range o.Workers {
		names = append(names, wording.ShellWord(m.Name))
	}
	where := "; the brokers have not named its workers"
	if len(names) > 0 {
		where = fmt.Sprintf(" on %s: %s", cli.Count(len(names), "worker"), strings.Join(names, " "))
	}
	fmt.Fprintf(s.Out, "application %s, %s%s\n", wording.ShellWord(o.Application), cli.Count(int(o.Partitions), "partition"), where)
	// The messages of a transaction that hangs or will be aborted are not counted, so beside a problem a count of 0 proves nothing.
	if waiting := backlogText(&o.Backlog); o.Healthy || waiting != waitingText(0) {
		fmt.Fprintln(s.Out, waiting)
	}
	return s.printSchedules(o.Schedules)
}

// printSchedules prints the last and the next time of each schedule, in the schedule's zone.
func (s *session) printSchedules(schedules []control.Schedule) error {
	if len(schedules) == 0 {
		return nil
	}
	text := func(t *time.Time) string {
		if t == nil {
			return "-"
		}
		return t.Format(time.RFC3339)
	}
	table := cli.NewTable("SCHEDULE", "LAST TICK", "NEXT TICK", "TIMES")
	for i := range schedules {
		one := &schedules[i]
		last, next := text(one.Last), text(one.Next)
		if one.Missed > 0 {
			last += fmt.Sprintf(", then %d missed", one.Missed)
		}
		if one.Paused {
			next = "paused"
		}
		table.Add(one.ID, last, next, one.Cron+" in "+one.Zone)
	}
	fmt.Fprintln(s.Out)
	return table.Print(s.Out)
}

// nextStep returns the command that helps with a problem, or else the API's advice.
func (s *session) nextStep(t *adminapi.Trouble) string {
	switch t.Kind {
	case adminapi.TroubleFailing:
		list := s.nextCommand("addresses", "--function", t.Function, "--status", "failing")
		if workflow.WaitsForNewerCode(t.Why) {
			return t.Advice + ". To list the runs: " + list
		}
		return list
	case adminapi.TroubleServiceDown, adminapi.TroubleServicePaused, adminapi.TroubleRequestsWait:
		return t.Advice + ". To list the requests: " + s.nextCommand("requests", "--egress", t.Egress)
	case adminapi.TroubleTimersWait:
		if t.Address != "" && s.adminURL != "" { // A command ends the advice.
			return t.Advice + " --admin " + wording.ShellWord(s.adminURL)
		}
	case adminapi.TroubleFunctionPaused:
		return s.nextCommand("resume", "--function", t.Function)
	case adminapi.TroubleAddressPaused:
		return s.nextCommand("addresses", "--status", "paused")
	case adminapi.TroubleRunsFailed:
		if t.Function != "" {
			return t.Advice + ". To list the runs: " + s.nextCommand("workflows", "list", "--function", t.Function, "--state", "failed", "--since", "1h")
		}
	case adminapi.TroubleGivenUp:
		return s.nextCommand("dead-letters", "--from", "1h")
	case adminapi.TroubleModulesDiffer:
		if t.Advice == adminapi.AdviceSameModule {
			return "give all workers the same module files, then " + s.nextCommand("reload")
		}
	case adminapi.TroubleModuleRefused:
		return "restart the workers if the change needs that. Otherwise correct the module files, then " + s.nextCommand("reload")
	}
	return t.Advice
}
