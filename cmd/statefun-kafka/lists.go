package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newFunctions(p *program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:   "functions",
		Short: "List the functions of a running application, with backlog and failures",
		Example: `  statefun-kafka functions
  statefun-kafka functions --output json`,
		Args: noArguments,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Functions(ctx)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printFunctions(answer.Functions) })
	})
}

func (s *session) printFunctions(list []control.Function) error {
	if len(list) == 0 {
		fmt.Fprintln(s.out, "no function has had a message since the workers started")
		return nil
	}
	t := newTable("FUNCTION", "WAITING", "OLDEST", "CALLS", "FAILING", "", "LAST FAILURE")
	for i := range list {
		f := &list[i]
		note, failure := "", ""
		switch {
		case f.Endpoint == "":
			note = "no endpoint"
		case f.Paused:
			note = "paused"
		}
		if f.LastFailure != nil {
			failure = since(&f.LastFailure.Last) + " ago: " + cause(f.LastFailure.Error)
		}
		t.add(wording.ShellWord(f.Function), number(f.WaitingInputs), since(f.OldestInput), number(f.CallsInFlight), number(f.FailingAddresses), note, failure)
	}
	return t.print(s.out)
}

func newWorkers(p *program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:     "workers",
		Short:   "List the workers of a running application",
		Example: `  statefun-kafka workers`,
		Args:    noArguments,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Workers(ctx)
		if err != nil {
			return err
		}
		return s.print(answer, func() error {
			t := newTable("WORKER", "PARTITIONS", "STANDBY FOR", "VERSION", "HOST", "ADMIN ADDRESS")
			for _, m := range answer.Workers {
				partitions := cmp.Or(adminapi.Ranges(m.Partitions), "none")
				t.add(wording.ShellWord(m.Name), partitions, adminapi.Ranges(m.Standby), oneLine(m.Version), oneLine(m.Host), oneLine(m.Admin))
			}
			return t.print(s.out)
		})
	})
}

func newPartitions(p *program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:     "partitions",
		Short:   "List the partitions of a running application, with their worker and unread records",
		Example: `  statefun-kafka partitions`,
		Args:    noArguments,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Partitions(ctx)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printPartitions(answer.Partitions) })
	})
}

func (s *session) printPartitions(list []control.Partition) error {
	t := newTable("PARTITION", "WORKER", "STAGE", "WAITING", "FAILING", "UNREAD", "READS")
	for i := range list {
		p := &list[i]
		var unread int64
		var sources []string
		for _, source := range p.Sources {
			unread += source.Unread
			sources = append(sources, fmt.Sprintf("%s/%d@%d", source.Topic, source.Partition, source.Position))
		}
		t.add(strconv.Itoa(int(p.Partition)), wording.ShellWord(p.Worker), p.Stage, number(p.WaitingInputs), number(p.FailingAddresses), number(unread),
			oneLine(strings.Join(sources, " ")))
	}
	return t.print(s.out)
}

func newBacklog(p *program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:   "backlog",
		Short: "Show the backlog of a running application, and its age",
		Long: `Show how many messages a running application has not processed, and the age of the oldest. This includes messages that workers have
read already, which the lag of the consumer group does not count. It also shows requests that wait for services, records that wait for
sinks and other clusters, and web clients that wait for their answers.`,
		Example: `  statefun-kafka backlog
  statefun-kafka backlog --output json`,
		Args: noArguments,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Backlog(ctx)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printBacklog(answer) })
	})
}

func (s *session) printBacklog(b *adminapi.Backlog) error {
	fmt.Fprintln(s.out, backlogText(b))
	t := newTable("FUNCTION", "WAITING", "OLDEST")
	for _, f := range b.Functions {
		if f.WaitingInputs > 0 {
			t.add(wording.ShellWord(f.Function), number(f.WaitingInputs), since(f.OldestInput))
		}
	}
	egresses := newTable("EGRESS", "WAITING", "OLDEST", "")
	for _, e := range b.Egresses {
		note := ""
		if e.Kind == control.EgressRemoved {
			note = "not in the module"
		}
		egresses.add(wording.ShellWord(e.Egress), number(e.Waiting), since(e.Oldest), note)
	}
	for _, one := range []*table{t, egresses} {
		if len(one.rows) == 0 {
			continue
		}
		fmt.Fprintln(s.out)
		if err := one.print(s.out); err != nil {
			return err
		}
	}
	return nil
}

func backlogText(b *adminapi.Backlog) string {
	if b.Total == 0 && len(b.Missing) > 0 {
		return "it is unknown whether messages wait: a part of the application does not answer"
	}
	text := waiting(int(b.Total))
	if b.UnreadRecords > 0 {
		text += fmt.Sprintf(", %d of them not read yet", b.UnreadRecords)
	}
	if b.OldestInput != nil {
		text += "; the oldest has waited for " + since(b.OldestInput)
	}
	for _, other := range b.Others() {
		text += "; " + other
	}
	if len(b.Missing) > 0 {
		text += "; more may wait in the part that does not answer"
	}
	return text
}

func waiting(n int) string {
	switch n {
	case 0:
		return "no message waits"
	case 1:
		return "1 message waits"
	}
	return fmt.Sprintf("%d messages wait", n)
}
