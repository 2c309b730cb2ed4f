package main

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
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const rehearseHelp = `Make recorded calls again at a new version of their function, and list what it does differently. FUNCTION is NAMESPACE/NAME or
NAMESPACE/*. The calls come from a running application that records them, or from a file of calls --save.

The answers have no effect, but what the function does itself is real: it is called twice for each call, and up to 20 times where it
answers at random. Its requests have the header Statefun-Rehearsal: 1. What differs between these runs is ignored, and so is the time of day.

Exit codes: 0 equal, or updated; 1 different, or a failure; 2 wrong usage, or an invalid file; 3 the function or the application does not
answer; 4 not allowed; 5 no call could be compared, or all fail as before.`

// mostConcurrency bounds --concurrency: each call in flight may have an answer of 32 MiB.
const mostConcurrency = 256

type rehearseFlags struct {
	admin          adminFlags
	output         outputFlag
	certificates   certificateFlags // for the functions
	options        rehearsal.Options
	file           string
	update         bool
	from           moment
	limit, perKind int
	functions      *module.Pattern // nil: all of the file
}

func newRehearse(p *program) *cobra.Command {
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
			return f.admin.completeFunctions(cmd, p, ""), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd.Context(), p, args) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.options.URL, "url", "", "URL of the new version, as urlPathTemplate in a module")
	flags.StringVar(&f.options.Old, "old", "", "URL of the old version: compare with what it answers now, for functions that ask other systems")
	flags.StringArrayVar(&f.options.Ignore, "ignore", nil, "a place as under WHERE, with * for any text, or a difference such as no-longer-fails; can be repeated")
	flags.StringVar(&f.file, "calls", "", "file of saved calls, in place of a running application; -: standard input")
	flags.BoolVar(&f.update, "update", false, "write the new answers into the file of --calls")
	flags.Var(&f.from, "from", "only calls that were recorded since then: 2h ago is 2h, or a time like 2026-01-31T12:00:00Z")
	flags.IntVar(&f.limit, "limit", 100_000, "how many of the application's newest calls to choose from; 0: all of them")
	flags.IntVar(&f.perKind, "per-kind", 1000, "how many of those to make of each kind: calls with the same input types, states and sorts of effects")
	flags.IntVar(&f.options.Concurrency, "concurrency", 8, "most calls in flight")
	flags.DurationVar(&f.options.Timeout, "timeout", 30*time.Second, "longest time for a call, and for a server that is busy or starts again")
	flags.DurationVar(&f.options.Pause, "pause", 2*time.Second, "least time between the two runs of a call, so that times in its answer differ")
	f.certificates.add(flags, "function-", "function")
	f.admin.add(flags)
	f.output.add(flags)
	printsJSON(cmd, byFlagOrVariable)
	return cmd
}

func (f *rehearseFlags) check(args []string) error {
	switch {
	case len(args) == 0 && f.file == "":
		return usagef("no calls: give a FUNCTION of a running application, or --calls FILE")
	case f.options.URL == "":
		return usagef("no URL: give that of the new version, like --url http://localhost:8000/statefun")
	case f.update && (f.file == "" || f.file == "-"):
		return usagef("--update writes into a file: give it with --calls FILE")
	case f.update && f.options.Old != "":
		return usagef("--update and --old: with --old the answers in the file are not compared, so give one of them")
	case f.from.inFuture():
		return usagef(fromInFuture, localTime(f.from.time))
	case f.perKind == 0:
		return usagef("--per-kind 0: want 1 or more")
	case f.options.Concurrency == 0 || f.options.Concurrency > mostConcurrency:
		return usagef("--concurrency %d: want 1 to %d", f.options.Concurrency, mostConcurrency)
	case len(args) == 0:
		return nil
	}
	functions, err := module.ParsePattern(args[0])
	if err != nil {
		return usagef("FUNCTION: %w", err)
	}
	f.functions = &functions
	return nil
}

// rehearsed is what the command prints.
type rehearsed struct {
	*rehearsal.Report
	// Sample is missing for a file, of which all calls are made.
	Sample *rehearsedSample `json:"sample,omitempty"`
	Gaps   []control.Gap    `json:"gaps"`
}

type rehearsedSample struct {
	Read  int `json:"read"`
	Kinds int `json:"kinds"`
	// Reduced says that there was no memory for --per-kind calls of each kind. Dropped are the calls of kinds that are missing altogether.
	Reduced bool `json:"reduced"`
	Dropped int  `json:"dropped"`
}

func (f *rehearseFlags) run(ctx context.Context, p *program, args []string) error {
	asJSON, err := f.output.json()
	if err == nil {
		err = f.check(args)
	}
	if err != nil {
		return err
	}
	if f.options.TLS, err = f.certificates.tls(); err != nil {
		return asUsage(err)
	}
	progress := &rehearseProgress{to: p.err, told: time.Now()}
	f.options.Progress, f.options.Dial = progress.runs, p.network.dial
	r, err := rehearsal.New(f.options)
	if err != nil {
		return asUsage(err)
	}
	out := &rehearsed{Gaps: []control.Gap{}}
	if f.file != "" {
		out.Report, err = f.ofFile(ctx, p, r)
	} else {
		err = f.ofApplication(ctx, p, r, out, progress)
	}
	switch {
	case errors.Is(err, rehearsal.ErrUnreachable):
		return &failure{Title: "Function not reached", Detail: err.Error() + ": " + f.unreachedAdvice(err), ExitCode: exitUnavailable, err: err}
	case err != nil && ctx.Err() != nil:
		return errors.New("interrupted: it is not known whether the calls are equal")
	case err != nil:
		return err
	case asJSON:
		err = printDocument(p.out, out)
	default:
		err = out.print(p.out, f)
	}
	if err != nil {
		return err
	}
	return out.verdict()
}

// unreachedAdvice names a flag only where that may help. A server that refuses a client's certificate often just closes the connection.
func (f *rehearseFlags) unreachedAdvice(err error) string {
	const advice = "check the URL, and that the function runs"
	files, untrusted := &f.certificates, errors.As(err, &x509.UnknownAuthorityError{})
	var dial *net.OpError
	switch {
	case untrusted && files.caCert == "":
		return "give the authority of its certificate with --function-ca-cert"
	case untrusted:
		return "no authority in " + files.caCert + " has signed its certificate"
	case errors.As(err, &dial) && dial.Op == "dial", errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, &tls.RecordHeaderError{}):
		return advice
	case !strings.Contains(strings.ToLower(f.options.URL+f.options.Old), "https://"):
		return advice + "; a server with TLS needs https://"
	case files.clientCert == "":
		return advice + "; if it wants a client certificate, give --function-client-cert and --function-client-key"
	}
	return advice + "; it may have refused the certificate in " + files.clientCert
}

// verdict gives the exit code. A pipeline must not pass on nothing.
func (r *rehearsed) verdict() error {
	switch {
	case r.Calls == r.FailAsBefore: // a version that fails every call would pass
		return asPrinted(&failure{Detail: "no answer was compared", ExitCode: exitNotFound})
	case r.Different > r.Accepted:
		return errReported
	}
	return nil
}

func (f *rehearseFlags) selects(c *recording.Call) bool {
	from := f.from.given()
	return (f.functions == nil || f.functions.Matches(c.Target.Type)) && (from == nil || !c.Time.Before(*from))
}

func (f *rehearseFlags) ofApplication(ctx context.Context, p *program, r *rehearsal.Rehearsal, out *rehearsed, progress *rehearseProgress) error {
	api, err := f.admin.newClient(p)
	if err != nil {
		return err
	}
	filter := client.CallFilter{From: f.from.given()}
	if !f.functions.Whole() {
		filter.Function = protocol.TypeName(*f.functions).String()
	}
	sample, read := rehearsal.NewSample(f.perKind), 0
	var oldest time.Time // set if older calls are not read
	var unread error
	gaps, err := api.RecordedCalls(ctx, filter, func(c *recording.Call) bool {
		progress.tell("%s read", count(read, "recorded call"))
		if !f.functions.Matches(c.Target.Type) || c.Outcome == recording.Changed {
			return true
		}
		if r.Admit(c) {
			unread = sample.Add(c)
		}
		read++
		if read == f.limit {
			oldest = c.Time
		}
		return unread == nil && read != f.limit
	})
	if err != nil || unread != nil {
		return errors.Join(err, unread)
	}
	for _, g := range gaps {
		if g.Later(oldest) {
			out.Gaps = append(out.Gaps, g)
		}
	}
	out.Sample = &rehearsedSample{Read: read, Kinds: sample.Kinds(), Reduced: sample.Full, Dropped: sample.Dropped}
	source, calls := sample.Source()
	progress.of = fmt.Sprintf(" of %d", calls)
	out.Report, err = r.Run(ctx, source)
	return err
}

func (f *rehearseFlags) ofFile(ctx context.Context, p *program, r *rehearsal.Rehearsal) (*rehearsal.Report, error) {
	if f.file == "-" {
		return r.Run(ctx, f.source(p.in))
	}
	file, err := os.Open(f.file)
	if err != nil {
		return nil, usagef("--calls: %w", err)
	}
	defer file.Close()
	if !f.update {
		return r.Run(ctx, f.source(file))
	}
	about, err := file.Stat()
	if err != nil || !about.Mode().IsRegular() {
		return nil, usagef("--update: %s is no ordinary file", f.file)
	}
	next, err := createFile(f.file, privateFile)
	if err != nil {
		return nil, err
	}
	defer next.discard()
	update := rehearsal.NewUpdate(io.NewSectionReader(file, 0, about.Size()), next)
	r.Accept = update.Replace
	report, err := r.Run(ctx, f.source(file))
	if err != nil || report.Accepted == 0 {
		return report, err
	}
	if err := update.End(); err != nil {
		return nil, err
	}
	_ = file.Close() // Windows replaces no file that is open
	return report, next.complete()
}

func (f *rehearseFlags) source(from io.Reader) rehearsal.Source {
	lines := rehearsal.NewReader(from)
	return func() (*recording.Call, int, error) {
		for {
			c, err := lines.Next()
			if err != nil && !errors.Is(err, io.EOF) { // not exitFailure, which says that calls differ
				return nil, 0, &failure{Title: "Invalid file", Detail: f.file + ": " + err.Error(), ExitCode: exitUsage}
			}
			if err != nil || f.selects(c) {
				return c, lines.Line(), err
			}
		}
	}
}
