package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// mostStepNames is how many steps a list for people names. The JSON document has all.
const mostStepNames = 20

func (run *retriedRun) word() string { return wording.AddressWord(run.at.String()) }

func (r *retrying) showCommand(run *retriedRun) string {
	return r.nextCommand("workflows", "show", wording.Address(run.at.String()))
}

func stepNames(names []string) string {
	text := cli.QuoteUnprintable(strings.Join(names[:min(len(names), mostStepNames)], ", "))
	if len(names) > mostStepNames {
		text += fmt.Sprintf(", and %d more, which --dry-run --output json lists", len(names)-mostStepNames)
	}
	return text
}

// announcement says what will repeat. Runs with the same plan share their lines.
func (r *retrying) announcement(planned []*retriedRun) string {
	var plans, lines []string
	runsWith, verb := map[string][]*retriedRun{}, "retry"
	if r.restarts {
		verb = "restart"
	}
	for _, run := range planned {
		plan := r.describe(run)
		if runsWith[plan] == nil {
			plans = append(plans, plan)
		}
		runsWith[plan] = append(runsWith[plan], run)
	}
	for _, plan := range plans {
		who := runsWith[plan][0].word()
		if others := len(runsWith[plan]) - 1; others > 0 {
			who += " and " + cli.Count(others, "other run")
		}
		lines = append(lines, verb+" "+who+" "+plan)
	}
	if refused := len(r.runs) - len(planned); refused > 0 {
		lines = append(lines, "leave out "+cli.Count(refused, "run")+" that cannot be retried")
	}
	return strings.Join(lines, "\n")
}

func (r *retrying) describe(run *retriedRun) string {
	if r.restarts {
		return run.Restart.Describe(stepNames)
	}
	return run.Plan.Describe(run.Preview, r.newKey, run.Overtaken, stepNames)
}

// adviseOn says where to look for a run that was not seen to begin again.
func (r *retrying) adviseOn(ctx context.Context, run *retriedRun) string {
	if address, err := r.api.Address(ctx, run.at); err == nil && address.WaitingInputs == 0 {
		return "; no message waits, so the function may have refused it, as when no version of the code fits the steps: see the function's log"
	}
	return "; to see whether it waits, and why: " + r.nextCommand("address", wording.Address(run.at.String()))
}

// report prints what is known of each run, and chooses the exit code.
func (r *retrying) report() error {
	err := r.print(retryReport{r.change.dryRun, append([]*retriedRun{}, r.runs...)}, func() error {
		for _, run := range r.runs {
			fmt.Fprintf(r.Out, "%s: %s\n", run.word(), cli.Flatten(run.Detail))
		}
		if len(r.runs) == 0 {
			fmt.Fprintln(r.Out, "no run was found that matches and still needs a retry")
		}
		return nil
	})
	left, code := 0, cli.ExitPartial
	for _, run := range r.runs {
		if run.code != cli.ExitOK {
			left++
		}
	}
	if err != nil || left == 0 {
		return err
	}
	if len(r.runs) == 1 {
		code = r.runs[0].code
	}
	return cli.StderrOnly(notRetried(code, "refused, or not seen to begin again: %d of %s", left, cli.Count(len(r.runs), "run")))
}
