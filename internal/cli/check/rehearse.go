package check

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const rehearseHelp = `Make recorded calls again at a new version of their function, and list what it does differently. FUNCTION is NAMESPACE/NAME or
NAMESPACE/*. The calls come from a running application that records them, or from a file of calls --save.

The answers have no effect, but what the function does itself is real: it is called twice for each call, and up to 20 times where it
answers at random. Its requests have the header Statefun-Rehearsal: 1. What differs between these runs is ignored, and so is the time of day.

Exit codes: 0 equal, or updated; 1 different, or a failure; 2 wrong usage, or an invalid file; 3 the function or the application does not
answer; 4 not allowed; 5 no call could be compared, all fail as before, or the function reads entries of a map that were not recorded.`

// maxConcurrency limits --concurrency, because each call in flight may have an answer of 32 MiB.
const maxConcurrency = 256

type rehearseFlags struct {
	admin          cli.AdminFlags
	output         cli.OutputFlag
	certificates   cli.CertificateFlags // for the connection to the function
	options        rehearsal.Options
	file           string
	tokenFile      string
	update         bool
	from           cli.TimeFlag
	limit, perKind int
	functions      *module.Pattern // nil selects all calls of the file
}

// NewRehearse returns the command rehearse.
func NewRehearse(p *cli.Program) *cobra.Command {
	var f rehearseFlags
	cmd := &cobra.Command{
		Use:   "rehearse [FUNCTION] --url URL",
		Short: "Try a new version of a function on recorded calls",
		Long:  rehearseHelp,
		Example: `  statefun-kafka rehearse shop/cart --url http://localhost:8000/statefun
  statefun-kafka rehearse shop/cart --url http://cart-next:8000/statefun --from 2h --ignore cart.due --output json
  statefun-kafka rehearse --calls cart.jsonl --url http://localhost:8000/statefun --update`,
		Args: cobra.MaximumNArgs(1),
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return f.admin.CompleteFunctions(cmd, p, ""), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd.Context(), p, args) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.options.URL, "url", "", "URL of the new version, as urlPathTemplate in a module")
	flags.StringVar(&f.options.Old, "old", "", "URL of the old version: compare with what it answers now, for functions that ask other systems")
	flags.StringArrayVar(&f.options.Ignore, "ignore", nil,
		"a place as under WHERE, with * for any text, a difference such as no-longer-fails, or entries-not-recorded; can be repeated")
	flags.StringVar(&f.file, "calls", "", "file of saved calls, in place of a running application; -: standard input")
	flags.BoolVar(&f.update, "update", false, "write the new answers into the file of --calls")
	flags.Var(&f.from, "from", "only calls that were recorded since then: 2h ago is 2h, or a time like 2026-01-31T12:00:00Z")
	flags.IntVar(&f.limit, "limit", 100_000, "how many of the application's newest calls to choose from; 0: all of them")
	flags.IntVar(&f.perKind, "per-kind", 1000, "how many of those to make of each kind: calls with the same input types, states and sorts of effects")
	flags.IntVar(&f.options.Concurrency, "concurrency", 8, "most calls in flight")
	flags.DurationVar(&f.options.Timeout, "timeout", 30*time.Second, "longest time for a call, and for a server that is busy or starts again")
	flags.DurationVar(&f.options.Pause, "pause", 2*time.Second, "least time between the two runs of a call, so that times in its answer differ")
	flags.StringVar(&f.tokenFile, "function-token-file", "", "file with a token for the function, which is sent as Authorization: Bearer")
	f.certificates.Add(flags, "function-", "function")
	f.admin.Add(flags)
	f.output.Add(flags)
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	return cmd
}

func (f *rehearseFlags) check(args []string) error {
	switch {
	case len(args) == 0 && f.file == "":
		return cli.Usagef("no calls: give a FUNCTION of a running application, or --calls FILE")
	case f.options.URL == "":
		return cli.Usagef("no URL: give that of the new version, like --url http://localhost:8000/statefun")
	case f.update && (f.file == "" || f.file == "-"):
		return cli.Usagef("--update writes into a file: give it with --calls FILE")
	case f.update && f.options.Old != "":
		return cli.Usagef("--update and --old: with --old the answers in the file are not compared, so give one of them")
	case f.from.InFuture():
		return cli.Usagef(cli.FromInFutureFormat, cli.LocalTime(f.from.Time))
	case f.perKind == 0:
		return cli.Usagef("--per-kind 0: want 1 or more")
	case f.options.Concurrency == 0 || f.options.Concurrency > maxConcurrency:
		return cli.Usagef("--concurrency %d: want 1 to %d", f.options.Concurrency, maxConcurrency)
	case len(args) == 0:
		return nil
	}
	functions, err := module.ParsePattern(args[0])
	if err != nil {
		return cli.Usagef("FUNCTION: %w", err)
	}
	f.functions = &functions
	return nil
}

// rehearseResult is the JSON document of rehearse.
type rehearseResult struct {
	*rehearsal.Report
	// Sample is nil for a file, because all calls of a file are made.
	Sample *rehearseSample `json:"sample,omitempty"`
	Gaps   []control.Gap   `json:"gaps"`
}

type rehearseSample struct {
	Read  int `json:"read"`
	Kinds int `json:"kinds"`
	// Reduced says that there was no memory for --per-kind calls of each kind. Dropped counts the calls of kinds that are missing altogether.
	Reduced bool `json:"reduced"`
	Dropped int  `json:"dropped"`
}

func (f *rehearseFlags) run(ctx context.Context, p *cli.Program, args []string) error {
	asJSON, err := f.output.IsJSON()
	if err == nil {
		err = f.check(args)
	}
	if err != nil {
		return err
	}
	if f.options.TLS, err = f.certificates.TLSConfig(); err != nil {
		return cli.AsUsage(err)
	}
	if f.tokenFile != "" {
		l := login.New(login.Config{Name: "--function-token-file", TokenFile: f.tokenFile}, login.Options{})
		defer l.Close()
		if _, err := l.Token(ctx); err != nil {
			return cli.AsUsage(err)
		}
		f.options.Login = login.SlotOf(l)
	}
	progress := &rehearseProgress{to: p.Err, printedAt: time.Now()}
	f.options.Progress, f.options.Dial = progress.printRuns, p.Network.Dial
	r, err := rehearsal.New(f.options)
	if err != nil {
		return cli.AsUsage(err)
	}
	out := &rehearseResult{Gaps: []control.Gap{}}
	if f.file != "" {
		out.Report, err = f.rehearseFile(ctx, p, r)
	} else {
		err = f.rehearseApplication(ctx, p, r, out, progress)
	}
	switch {
	case errors.Is(err, rehearsal.ErrUnreachable):
		return &cli.Failure{Title: "Function not reached", Detail: err.Error() + ": " + f.unreachableAdvice(err), ExitCode: cli.ExitUnavailable, Err: err}
	case err != nil && ctx.Err() != nil:
		return errors.New("interrupted: it is not known whether the calls are equal")
	case err != nil:
		return err
	case asJSON:
		err = cli.PrintJSON(p.Out, out)
	default:
		err = out.print(p.Out, f)
	}
	if err != nil {
		return err
	}
	return out.verdict()
}

// unreachableAdvice says what to do about a function that cannot be reached, and names a flag only if the flag may help. A server that refuses a
// client's certificate often just closes the connection.
func (f *rehearseFlags) unreachableAdvice(err error) string {
	const unauthorized = 401
	const advice = "check the URL, and that the function runs"
	files, untrusted := &f.certificates, errors.As(err, &x509.UnknownAuthorityError{})
	var dial *net.OpError
	var answer *failedcall.StatusError
	switch {
	case errors.Is(err, login.ErrRefused):
		return "put a valid token into " + f.tokenFile
	case f.tokenFile == "" && errors.As(err, &answer) && answer.Status == unauthorized:
		return "give its token with --function-token-file"
	case untrusted && files.CACert == "":
		return "give the authority of its certificate with --function-ca-cert"
	case untrusted:
		return "no authority in " + files.CACert + " has signed its certificate"
	case errors.As(err, &dial) && dial.Op == "dial", errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, &tls.RecordHeaderError{}):
		return advice
	case !strings.Contains(strings.ToLower(f.options.URL+f.options.Old), "https://"):
		return advice + "; a server with TLS needs https://"
	case files.ClientCert == "":
		return advice + "; if it wants a client certificate, give --function-client-cert and --function-client-key"
	}
	return advice + "; it may have refused the certificate in " + files.ClientCert
}

// verdict returns the error that decides the exit code. A pipeline must not pass if no answer was compared,
// or if the code on trial has kept a call from being compared.
func (r *rehearseResult) verdict() error {
	switch {
	case r.Calls == r.FailAsBefore: // a version that fails every call would pass
		return cli.StderrOnly(&cli.Failure{Detail: "no answer was compared", ExitCode: cli.ExitNotFound})
	case r.Different > r.Accepted:
		return cli.ErrReported
	case r.Undecided > 0:
		return cli.StderrOnly(&cli.Failure{ExitCode: cli.ExitNotFound, Detail: fmt.Sprintf(
			"%s could not be compared, because the function reads entries that were not recorded: try the change with a canary, and give --ignore %s",
			cli.Count(r.Undecided, "call"), rehearsal.Unread)})
	}
	return nil
}

func (f *rehearseFlags) selects(c *recording.Call) bool {
	from := f.from.OrNil()
	return (f.functions == nil || f.functions.Matches(c.Target.Type)) && (from == nil || !c.Time.Before(*from))
}

func (f *rehearseFlags) rehearseApplication(ctx context.Context, p *cli.Program, r *rehearsal.Rehearsal, out *rehearseResult, progress *rehearseProgress) error {
	api, err := f.admin.NewClient(p)
	if err != nil {
		return err
	}
	filter := client.CallFilter{From: f.from.OrNil()}
	if !f.functions.Whole() {
		filter.Function = protocol.TypeName(*f.functions).String()
	}
	sample, read := rehearsal.NewSample(f.perKind), 0
	var oldest time.Time // set if older calls are not read
	var sampleErr error
	gaps, err := api.RecordedCalls(ctx, filter, func(c *recording.Call) bool {
		progress.printThrottled("%s read", cli.Count(read, "recorded call"))
		if !f.functions.Matches(c.Target.Type) || c.Outcome == recording.Changed {
			return true
		}
		if r.Admit(c) {
			sampleErr = sample.Add(c)
		}
		read++
		if read == f.limit {
			oldest = c.Time
		}
		return sampleErr == nil && read != f.limit
	})
	if err != nil || sampleErr != nil {
		return errors.Join(err, sampleErr)
	}
	for _, g := range gaps {
		if g.Later(oldest) {
			out.Gaps = append(out.Gaps, g)
		}
	}
	out.Sample = &rehearseSample{Read: read, Kinds: sample.Kinds(), Reduced: sample.Full, Dropped: sample.Dropped}
	source, calls := sample.Source()
	progress.total = fmt.Sprintf(" of %d", calls)
	out.Report, err = r.Run(ctx, source)
	return err
}

func (f *rehearseFlags) rehearseFile(ctx context.Context, p *cli.Program, r *rehearsal.Rehearsal) (*rehearsal.Report, error) {
	if f.file == "-" {
		return r.Run(ctx, f.source(p.In))
	}
	file, err := os.Open(f.file)
	if err != nil {
		return nil, cli.Usagef("--calls: %w", err)
	}
	defer file.Close()
	if !f.update {
		return r.Run(ctx, f.source(file))
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, cli.Usagef("--update: %s is no ordinary file", f.file)
	}
	next, err := cli.CreateAtomicFile(f.file, cli.PrivateFile)
	if err != nil {
		return nil, err
	}
	defer next.Discard()
	update := rehearsal.NewUpdate(io.NewSectionReader(file, 0, info.Size()), next)
	r.Accept = update.Replace
	report, err := r.Run(ctx, f.source(file))
	if err != nil || report.Accepted == 0 {
		return report, err
	}
	if err := update.End(); err != nil {
		return nil, err
	}
	_ = file.Close() // Windows does not replace an open file
	return report, next.Commit()
}

func (f *rehearseFlags) source(from io.Reader) rehearsal.Source {
	lines := rehearsal.NewReader(from)
	return func() (*recording.Call, int, error) {
		for {
			c, err := lines.Next()
			if err != nil && !errors.Is(err, io.EOF) { // the exit code must not be 1, which says that calls differ
				return nil, 0, &cli.Failure{Title: "Invalid file", Detail: f.file + ": " + err.Error(), ExitCode: cli.ExitUsage}
			}
			if err != nil || f.selects(c) {
				return c, lines.Line(), err
			}
		}
	}
}
