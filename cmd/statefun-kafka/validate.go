package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/revision"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func newValidate(p *program) *cobra.Command {
	var flags validateFlags
	cmd := &cobra.Command{
		Use:   "validate FILE…",
		Short: "Check module files and print every problem",
		Long: `Check module files and print every problem on a line: file:line:column: problem (how to fix it).

Several files, or the files of a folder, are checked together as one module. No broker and no function is contacted.
The exit code is 2 if there is a problem, and 0 if there are only warnings.

With --output json the problems and warnings are one JSON document.

With --print a valid module is written to standard output as one file, with all defaults and without secrets. Problems and
warnings then go to standard error. Settings that only the old formats have are written as comments.

With --against OLD the differences to another version of the module are listed, and which of them a running worker can apply.`,
		Example: `  statefun-kafka validate module.yaml
  statefun-kafka validate --strict modules/
  statefun-kafka validate --output json module.yaml
  statefun-kafka validate --print legacy/module.yaml > module.yaml
  statefun-kafka validate --print --output json module.yaml
  statefun-kafka validate --against deployed.yaml module.yaml`,
		Args: flags.output.given(cobra.ArbitraryArgs),
		RunE: func(_ *cobra.Command, args []string) error {
			flags.module.paths = append(flags.module.paths, args...)
			return runValidate(p, flags)
		},
	}
	flags.module.add(cmd.Flags())
	flags.module.addStrict(cmd.Flags())
	cmd.Flags().BoolVar(&flags.print, "print", false, "print the module with all defaults and without secrets")
	cmd.Flags().StringVarP(&flags.output.format, "output", "o", "text", "text or json; with --print text is YAML")
	cmd.Flags().StringArrayVar(&flags.against, "against", nil, "file or folder of another version of the module, to list the differences; can be repeated")
	printsJSON(cmd, byFlag)
	return cmd
}

type validateFlags struct {
	module  moduleFlags
	print   bool
	against []string
	output  lateOutputFlag
}

func runValidate(p *program, flags validateFlags) error {
	if len(flags.module.paths) == 0 {
		return usagef("no module: name a file or a folder")
	}
	if flags.print {
		asJSON, err := flags.output.outputFlag.json()
		if err != nil {
			return err
		}
		m, err := checkModule(p, flags.module, p.err)
		if err != nil {
			return err
		}
		return printModule(p.out, m, asJSON)
	}
	asJSON, err := flags.output.json()
	if err != nil {
		return err
	}
	if asJSON {
		return printChecked(p, flags)
	}
	m, err := checkModule(p, flags.module, p.out)
	if err != nil || len(flags.against) == 0 {
		return err
	}
	changes, err := flags.compare(p, m)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		fmt.Fprintln(p.out, "no differences")
	}
	for _, c := range changes {
		fmt.Fprintln(p.out, c)
	}
	return nil
}

// compare lists the differences to the other version of the module.
func (f *validateFlags) compare(p *program, m *module.Module) ([]revision.Change, error) {
	other := f.module
	other.paths = f.against
	before, err := module.Load(other.paths, other.options(p))
	if err != nil {
		return nil, fmt.Errorf("the module given with --against is not valid:\n%w", err)
	}
	return revision.Compare(before, m, 0), nil
}

// printModule writes a module as it was understood.
func printModule(out io.Writer, m *module.Module, asJSON bool) error {
	if asJSON {
		encoder := json.NewEncoder(out)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		return encoder.Encode(m.Documents())
	}
	text, err := m.YAML()
	if err != nil {
		return err
	}
	_, err = out.Write(text)
	return err
}

// readModule reads the module and finds what there is to say about it. The module is nil if there are problems.
func readModule(p *program, flags moduleFlags) (m *module.Module, problems module.Errors, warnings []module.Problem, err error) {
	m, err = module.Load(flags.paths, flags.options(p))
	if err != nil && !errors.As(err, &problems) {
		return nil, nil, nil, err
	}
	if m != nil {
		warnings = append(append(kafka.Warnings(m), m.Warnings...), missingFiles(m)...)
	}
	module.SortProblems(problems)
	module.SortProblems(warnings)
	return m, problems, warnings, nil
}

// printChecked writes what there is to say about the module as one JSON document.
func printChecked(p *program, flags validateFlags) error {
	type remark struct {
		File    string `json:"file,omitempty"`
		Line    int    `json:"line,omitempty"`
		Column  int    `json:"column,omitempty"`
		Message string `json:"message"`
		Hint    string `json:"hint,omitempty"`
	}
	remarks := func(list []module.Problem) []remark {
		all := []remark{}
		for _, r := range list {
			all = append(all, remark{r.File, r.Line, r.Column, r.Message, r.Hint})
		}
		return all
	}
	m, problems, warnings, err := readModule(p, flags.module)
	if err != nil {
		return err
	}
	var notes []module.Problem
	var changes []revision.Change
	if len(problems) == 0 {
		notes = m.Notes()
		if len(flags.against) > 0 {
			if changes, err = flags.compare(p, m); err != nil {
				return err
			}
			changes = append([]revision.Change{}, changes...) // an empty list says that there are none
		}
	}
	err = printDocument(p.out, struct {
		Valid    bool              `json:"valid"`
		Problems []remark          `json:"problems"`
		Warnings []remark          `json:"warnings"`
		Notes    []remark          `json:"notes"`
		Changes  []revision.Change `json:"changes,omitzero"`
	}{len(problems) == 0, remarks(problems), remarks(warnings), remarks(notes), changes})
	if err == nil && len(problems) > 0 {
		err = errors.Join(errReported, problems)
	}
	return err
}

// checkModule reads the module, and tells out what there is to say about it.
func checkModule(p *program, flags moduleFlags, out io.Writer) (*module.Module, error) {
	m, problems, warnings, err := readModule(p, flags)
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		fmt.Fprintf(out, "%s: warning: %s\n", place(w), sentence(w))
	}
	for _, problem := range problems {
		fmt.Fprintf(out, "%s: %s\n", place(problem), sentence(problem))
	}
	if len(problems) > 0 {
		fmt.Fprintf(out, "%s, %s\n", count(len(problems), "problem"), count(len(warnings), "warning"))
		return nil, errors.Join(errReported, problems)
	}
	for _, note := range m.Notes() {
		fmt.Fprintf(out, "%s: note: %s\n", place(note), sentence(note))
	}
	fmt.Fprintln(out, summary(m, len(warnings)))
	return m, nil
}

// place is file:line:column, as far as it is known.
func place(p module.Problem) string {
	text := p.File
	if text == "" {
		text = "module"
	}
	if p.Line > 0 {
		text += fmt.Sprintf(":%d", p.Line)
		if p.Column > 0 {
			text += fmt.Sprintf(":%d", p.Column)
		}
	}
	return text
}

func sentence(p module.Problem) string {
	p.Position = module.Position{} // place tells it
	return p.Error()
}

func summary(m *module.Module, warnings int) string {
	list := ingressTopics(m)
	slices.Sort(list)
	parts := []string{fmt.Sprintf("valid: application %s on %s", m.Application.ID, strings.Join(m.Brokers, ",")), count(len(m.Endpoints), "endpoint")}
	for i := range m.Endpoints {
		if e := &m.Endpoints[i]; e.Canary != nil {
			parts = append(parts, fmt.Sprintf("canary for %s of %s", e.Canary.Share, e.Functions))
		}
	}
	if len(m.Ingresses) > 0 || len(m.HTTPIngresses) == 0 {
		parts = append(parts, count(len(m.Ingresses), "ingress")+" reading "+strings.Join(slices.Compact(list), ", "))
	}
	if len(m.HTTPIngresses) > 0 {
		var at []string
		for i := range m.HTTPIngresses {
			at = append(at, m.HTTPIngresses[i].Listen)
		}
		parts = append(parts, count(len(at), "HTTP ingress")+" on "+strings.Join(at, ", "))
	}
	if len(m.Egresses) > 0 || len(m.HTTPEgresses) == 0 {
		parts = append(parts, count(len(m.Egresses), "egress"))
	}
	if len(m.HTTPEgresses) > 0 {
		parts = append(parts, count(len(m.HTTPEgresses), "HTTP egress"))
	}
	if r := m.Application.Recording; r != nil {
		var functions []string
		for _, p := range r.Functions {
			functions = append(functions, p.String())
		}
		parts = append(parts, fmt.Sprintf("recording %s calls for %s of %s", r.Calls, r.Share, strings.Join(functions, " and ")))
	}
	return m.Hide(strings.Join(append(parts, count(warnings, "warning")), ", "))
}

func count(n int, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "s"):
		return fmt.Sprintf("%d %ses", n, noun)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
