package transfer

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// NewStateImport returns the command state import.
func NewStateImport(p *cli.Program) *cobra.Command {
	var flags transferFlags
	var dryRun bool
	var folder string
	var oldPositions bool
	var topic importTopicFlags
	var admin cli.AdminFlags
	cmd := &cobra.Command{
		Use:   "import [FILE]",
		Short: "Import states from a file, a topic or a StateFun savepoint",
		Long: `Import states from a file into an application, which may have another id, another number of partitions or another cluster than the one
that exported them. Its own topics are created if they are missing. - is standard input.

Existing states are replaced, others stay. If a run is interrupted, run the same command again. A truncated Parquet file is rejected as a
whole. Of JSON lines, those before the first damaged one are imported; missing lines at the end are not noticed. A line may have eight times
the size of the largest changelog record, plus 1 MiB. An import never replaces or deletes a whole map.

If the application runs, give the admin address of a worker with --admin. The workers then write the states, and functions continue. A state
waits for running calls of its address; after a minute of uninterrupted calls, it is listed as not imported. If a worker dies or partitions
move, the import continues afterwards, and may write the last states twice, which overwrites what functions wrote in between. Values may
have 3 MB, and names must be UTF-8; for others, stop the workers. With --topic and --savepoint the application must be stopped.

With --topic, the last value of each key in a topic becomes a state of a function. A record without a value deletes the state. If a key is in
two partitions, because the topic was given more, the value with the latest timestamp counts. If the newest record of a key is rejected, no
older one replaces it.

With --savepoint, an application that has not run yet resumes where Apache Flink StateFun 2.2 or 3.x stopped: with its states, waiting and
delayed messages, and read positions. Flink is not needed. Stop the producers for some seconds, then the job: flink stop --savepointPath FOLDER --type canonical JOB.
The exit code is 1 if values were rejected.`,
		Example: `  statefun-kafka state import --module module.yaml states.jsonl --dry-run   # check the file, write nothing
  statefun-kafka state import --module module.yaml states.jsonl
  statefun-kafka state import --module module.yaml --admin http://worker-0:9090 states.jsonl   # the application runs
  statefun-kafka state import --module module.yaml --topic users --function shop/user --state profile --type shop/Profile
  statefun-kafka state import --module module.yaml --savepoint /savepoints/savepoint-24d4b2-d1421aae6b97`,
		Args: func(cmd *cobra.Command, args []string) error { return checkImport(cmd, args, folder, &topic) },
		RunE: func(cmd *cobra.Command, args []string) error {
			if topic.name != "" {
				from, err := topic.source()
				if err != nil {
					return err
				}
				return runStates(cmd.Context(), p, &flags, false, func(ctx context.Context, c statefile.Config) (*statefile.Report, error) {
					return statefile.ImportTopic(ctx, c, from, dryRun)
				})
			}
			return runStates(cmd.Context(), p, &flags, false, func(ctx context.Context, c statefile.Config) (*statefile.Report, error) {
				if folder != "" {
					return statefile.ImportSavepoint(ctx, c, folder, dryRun, oldPositions)
				}
				return importFile(ctx, p, &admin, c, args[0], dryRun)
			})
		},
	}
	flags.add(cmd)
	topic.add(cmd.Flags())
	admin.Add(cmd.Flags())
	cmd.Flags().Lookup("admin").Usage = "admin address of any worker of the application, like http://worker-0:9090, if the application runs"
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "write nothing: check the file, and show its content")
	cmd.Flags().StringVar(&folder, "savepoint", "", "folder of a savepoint of Apache Flink StateFun 2.2 or 3.x in canonical format")
	cmd.Flags().BoolVar(&oldPositions, "accept-old-positions", false,
		"accept a savepoint of flink stop although its topics have later records: records that came just before it are processed twice")
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	return cmd
}

// checkImport checks that exactly one source is given: a file, a savepoint or a topic.
func checkImport(cmd *cobra.Command, args []string, folder string, topic *importTopicFlags) error {
	if folder != "" && topic.name != "" {
		return cli.Usagef("give --topic or --savepoint, not both")
	}
	if folder != "" || topic.name != "" {
		if len(args) > 0 {
			return cli.Usagef("with --topic or --savepoint no file is read, but %q was given", args[0])
		}
		return nil
	}
	if *topic != (importTopicFlags{}) {
		return cli.Usagef("--function, --state, --type and the formats say what becomes of a --topic; a file says so itself")
	}
	return cli.ExactArgs(cmd, args, "FILE")
}

// importTopicFlags say which states the records of --topic become.
type importTopicFlags struct{ name, function, state, typename, keyFormat, valueFormat string }

func (f *importTopicFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.name, "topic", "", "read the states from this topic of the application's cluster")
	flags.StringVar(&f.function, "function", "", "with --topic: the function that gets the states, like shop/user")
	flags.StringVar(&f.state, "state", "", "with --topic: the name of the state")
	flags.StringVar(&f.typename, "type", "", "with --topic: the type of the state, like io.statefun.types/string")
	flags.StringVar(&f.keyFormat, "key-format", "", "with --topic: what its keys are, as keyFormat of a module; default: text")
	flags.StringVar(&f.valueFormat, "value-format", "", "with --topic: what its values are, as valueFormat of a module; default: the bytes of the type")
}

func (f *importTopicFlags) source() (t statefile.Topic, err error) {
	if f.function == "" || f.state == "" || f.typename == "" {
		return t, cli.Usagef("--topic needs --function, --state and --type: whose state the values are")
	}
	t.Name, t.State, t.Type = f.name, f.state, f.typename
	if t.Function, err = protocol.ParseTypeName(f.function); err != nil {
		return t, cli.Usagef("--function: %w", err)
	}
	if err := statefile.CheckType(f.typename); err != nil {
		return t, cli.Usagef("--type: %w", err)
	}
	if t.Format, err = module.ParseFormat(f.keyFormat, f.valueFormat); err != nil {
		return t, cli.Usagef("--key-format or --value-format: %w", err)
	}
	return t, nil
}

// countedFile is a file to import, with the number of its values, or 0 if the number is unknown.
type countedFile struct {
	io.ReadCloser
	values int64
}

func (s *countedFile) reader() io.Reader {
	return &statefile.Counted{Reader: s.ReadCloser, Lines: s.values}
}

// openCounted opens a file and counts its values, so that the progress can say how long the import still takes.
func openCounted(ctx context.Context, p *cli.Program, name string) (*countedFile, error) {
	from, err := openFile(p, name)
	if err != nil {
		return nil, err
	}
	s := &countedFile{ReadCloser: from}
	if info, err := os.Stat(name); name == "-" || err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return s, nil
	}
	again, err := openFile(p, name)
	if err != nil {
		return nil, errors.Join(err, from.Close())
	}
	defer again.Close()
	s.values = countValues(ctx, again)
	return s, nil
}

// countValues counts the lines that have a value, and returns 0 for a Parquet file. It stops at a read error, which the import reports later.
func countValues(ctx context.Context, from io.Reader) (n int64) {
	in := bufio.NewReaderSize(from, 1<<20)
	if begin, err := in.Peek(len(statefile.ParquetMagic)); err == nil && string(begin) == statefile.ParquetMagic {
		return 0
	}
	length := 0
	for begins := true; ctx.Err() == nil && length <= statefile.LongestLine; {
		part, err := in.ReadSlice('\n')
		if begins && len(bytes.TrimSpace(part)) > 0 && !bytes.HasPrefix(part, []byte(`{"export"`)) {
			n++
		}
		length += len(part)
		if err == nil {
			length = 0
		}
		begins = err == nil
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			break
		}
	}
	return n
}
