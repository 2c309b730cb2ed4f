package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// workflowsReport is the JSON document of the command workflows.
type workflowsReport struct {
	Groups     []workflow.Group `json:"groups"`
	OtherRuns  int              `json:"otherRuns"` // in groups that are not listed
	States     int              `json:"states"`    // that were read, also of plain functions; with --admin, only those that tell of a run
	Unreadable int              `json:"unreadable"`

	Missing []adminapi.Missing `json:"missing,omitempty"` // with --admin: the parts of the application that did not answer
}

// workflowsCommand is the flags of the command workflows, and what it has counted.
type workflowsCommand struct {
	transferFlags
	admin       cli.AdminFlags
	asksWorkers bool // --admin is on the command line
	functions   []string
	prefix      string
	limit       int

	selection statefile.Selection
	census    workflow.Census
	states    int
}

// NewWorkflows returns the command workflows. Its subcommands use the admin API, and are passed in from package admin.
func NewWorkflows(p *cli.Program, subcommands ...*cobra.Command) *cobra.Command {
	var w workflowsCommand
	cmd := &cobra.Command{
		Use:   "workflows [FILE]",
		Short: "Group the runs of workflows by what they wait for; list, show, retry, restart or cancel them",
		Long: `Count the runs of workflows by function, version of the code, and what they wait for. Runs that have ended are counted by how they ended,
for as long as their result is kept. Ids whose signals wait for a start are counted as not-started. Each group names its oldest run, and
since when that waits or when it ended.

Groups ignore the ids of addresses, the paths of requests and the numbers of repeated steps.

With --admin on the command line, the workers read only the selected runs from their disks. FILE is a file of state export, or - for standard
input. Without either, the whole changelog topic is read, so the application may be stopped. The command exits with 1 if a state of a workflow
cannot be read, and with 7 if a worker does not answer.`,
		Example: `  statefun-kafka workflows --module module.yaml
  statefun-kafka workflows states.jsonl --function shop/order
  statefun-kafka workflows --admin http://worker-0:9090 --function shop/order`,
		Args: func(cmd *cobra.Command, args []string) error {
			// The environment is not read yet. STATEFUN_ADMIN must not keep the command from reading the changelog of a stopped application.
			w.asksWorkers = cmd.Flags().Changed("admin")
			hasApplication := slices.ContainsFunc([]string{"module", "application-id", "brokers"}, cmd.Flags().Changed)
			switch {
			case len(args) > 1:
				return fmt.Errorf("unknown command %q: want workflows show, cancel, list, retry or restart, or workflows with one FILE", args[0])
			case w.asksWorkers && (hasApplication || len(args) == 1):
				return errors.New("give --admin alone, without a file, a module or brokers")
			case len(args) == 1 && hasApplication:
				return fmt.Errorf("give the file %s or an application, not both", wording.ShellWord(args[0]))
			case len(args) == 1 && (strings.HasSuffix(args[0], ".yaml") || strings.HasSuffix(args[0], ".yml")):
				return fmt.Errorf("give the module with --module %s", wording.ShellWord(args[0]))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return w.run(cmd.Context(), p, args) },
	}
	w.add(cmd)
	w.admin.Add(cmd.Flags())
	cmd.Flags().Lookup("admin").Usage = "admin address of any worker, like http://worker-0:9090: ask the workers, and not the brokers"
	cmd.Flags().StringSliceVar(&w.functions, "function", nil, "only the runs of this function, like shop/order; can be repeated")
	cmd.Flags().StringVar(&w.prefix, "prefix", "", "only the runs of ids that begin with this")
	cmd.Flags().IntVar(&w.limit, "limit", 50, "most groups to show, the largest first; 0 for all")
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	cmd.InitDefaultHelpFlag() // or the subcommand behind --help would be taken for its value
	cmd.AddCommand(subcommands...)
	return cmd
}

func (w *workflowsCommand) run(ctx context.Context, p *cli.Program, args []string) (err error) {
	if w.selection, err = selectionOf(w.functions, w.prefix); err != nil {
		return err
	}
	switch {
	case w.asksWorkers:
		err = w.fromWorkers(ctx, p)
	case len(args) == 1:
		err = w.fromFile(ctx, p, args[0])
	default:
		_, err = runOnApplication(ctx, p, &w.transferFlags, false, func(app *cli.Application) (*workflowsReport, error) {
			c := statefile.Config{Module: app.Module, Reading: app.Reading, Producing: app.Producing, WorkDir: w.workDir}
			if cli.TerminalColumns(p.Err) > 0 {
				c.Progress = func(s offline.Progress) { fmt.Fprintln(p.Err, progressLine(s)) }
			}
			err := statefile.Visit(ctx, c, w.selection, w.count)
			return w.report(), err
		}, printWorkflows)
	}
	if err == nil && w.census.Unreadable > 0 {
		return cli.ErrReported
	}
	return err
}

func (w *workflowsCommand) fromFile(ctx context.Context, p *cli.Program, name string) error {
	asJSON, err := w.application.Output.IsJSON()
	if err != nil {
		return err
	}
	file, err := openFile(p, name)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := statefile.VisitFile(ctx, file, w.count); err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	if asJSON {
		return cli.PrintJSON(p.Out, w.report())
	}
	return printWorkflows(p.Out, w.report())
}

func (w *workflowsCommand) fromWorkers(ctx context.Context, p *cli.Program) error {
	asJSON, err := w.application.Output.IsJSON()
	if err != nil {
		return err
	}
	api, err := w.admin.NewClient(p)
	if err != nil {
		return err
	}
	functions := slices.Compact(slices.Sorted(slices.Values(w.functions)))
	if len(functions) == 0 {
		functions = []string{""}
	}
	var missing []adminapi.Missing
	for _, function := range functions {
		more, err := api.VisitStoredRuns(ctx, client.RunFilter{Function: function, Prefix: w.prefix}, w.countRow)
		if err != nil {
			return err
		}
		missing = append(missing, more...)
	}
	report := w.report()
	report.Missing = missing
	if asJSON {
		err = cli.PrintJSON(p.Out, report)
	} else {
		err = printWorkflows(p.Out, report)
	}
	if err != nil || len(missing) == 0 {
		return err
	}
	return cli.StderrOnly(&cli.Failure{Title: "Not complete", Detail: "this is not the whole application: " + missing[0].String(), ExitCode: cli.ExitPartial})
}

func (w *workflowsCommand) countRow(r *workflow.Row) {
	if r.Hidden {
		r.Waits = []string{"(needs the role read-payloads)"}
	}
	w.states++
	w.census.AddRow(r)
}

func (w *workflowsCommand) count(v *statefile.Value) {
	s := &w.selection
	if (len(s.Functions) == 0 || slices.Contains(s.Functions, v.Address.Type)) && strings.HasPrefix(v.Address.ID, s.Prefix) {
		w.states++
		if v.Expires.IsZero() || v.Expires.After(time.Now()) { // An export may have results that are no longer kept.
			w.census.Add(v.Address, v.State, v.Type, v.Bytes)
		}
	}
}

func (w *workflowsCommand) report() *workflowsReport {
	r := &workflowsReport{Groups: []workflow.Group{}, OtherRuns: w.census.Ungrouped, States: w.states, Unreadable: w.census.Unreadable}
	for i, g := range w.census.Groups() {
		if w.limit == 0 || i < w.limit || g.State == workflow.Unreadable {
			r.Groups = append(r.Groups, g)
		} else {
			r.OtherRuns += g.Runs
		}
	}
	slices.SortStableFunc(r.Groups, func(a, b workflow.Group) int { // Descending states put running before failed, done and cancelled.
		return cmp.Or(cmp.Compare(a.Function, b.Function), cmp.Compare(b.State, a.State))
	})
	return r
}

func printWorkflows(out io.Writer, r *workflowsReport) error {
	if len(r.Groups) == 0 {
		fmt.Fprintf(out, "no run of a workflow in %s\n", cli.Count(r.States, "state"))
		return nil
	}
	t := cli.NewTable("FUNCTION", "STATE", "VERSION", "RUNS", "OLDEST", "EXAMPLE", "WAITS FOR")
	var faults []string
	for _, g := range r.Groups {
		example := wording.AddressWord(protocol.Address{Type: protocol.SplitTypeName(g.Function), ID: g.Example}.String())
		oldest := ""
		if !g.Oldest.IsZero() {
			oldest = g.Oldest.Local().Format(time.DateTime)
		}
		if g.Error != "" {
			faults = append(faults, example+": "+cli.Flatten(g.Error))
		}
		t.Add(wording.ShellWord(g.Function), cli.QuoteUnprintable(g.State), cli.QuoteUnprintable(g.Version), strconv.Itoa(g.Runs), oldest, example,
			cli.QuoteUnprintable(strings.Join(g.Waits, ", ")))
	}
	if err := t.Print(out); err != nil {
		return err
	}
	if r.OtherRuns > 0 {
		fmt.Fprintf(out, "\nNot shown: %s in other groups. Raise --limit, or choose runs with --function or --prefix.\n", cli.Count(r.OtherRuns, "run"))
	}
	if r.Unreadable > 0 {
		fmt.Fprintf(out, "\n%s cannot be read, so the other rows may be wrong about their runs:\n", cli.Count(r.Unreadable, "state"))
	}
	for _, fault := range faults {
		fmt.Fprintf(out, "  %s\n", fault)
	}
	return nil
}
