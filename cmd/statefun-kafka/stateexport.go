package main

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newStateExport(p *program) *cobra.Command {
	var flags stateFileFlags
	var functions []string
	var prefix string
	cmd := &cobra.Command{
		Use:   "export FILE",
		Short: "Write the states of an application to a file",
		Long: `Write the states of an application to a file with one line of JSON for each value. If its name ends in .parquet, the file is one of
Apache Parquet, with one row for each value. - is standard output, and lines in a file whose name ends in .gz are compressed.

The states are read from the changelog topic, so the application may run, and is not slowed down. The file has only states: no
waiting messages, open HTTP requests, pauses, or Idempotency-Keys of web clients. The command says how many of each there are; statefun-kafka
backup keeps them. The file gets its name when it is complete.`,
		Example: `  statefun-kafka state export --module module.yaml states.jsonl
  statefun-kafka state export --module module.yaml states.parquet
  statefun-kafka state export --module module.yaml --function shop/cart --prefix customer- carts.jsonl.gz
  statefun-kafka state export --application-id shop --brokers kafka:9092 states.jsonl   # for a Go program`,
		Args: func(cmd *cobra.Command, args []string) error { return exactly(cmd, args, "FILE") },
		RunE: func(cmd *cobra.Command, args []string) error {
			selection, format := statefile.Selection{Prefix: prefix}, statefile.Lines
			if name := strings.TrimSuffix(args[0], compressedEnding); strings.HasSuffix(name, parquetEnding) {
				if name != args[0] {
					return usagef("a Parquet file is compressed inside: give the name %s", name)
				}
				format = statefile.Parquet
			}
			for _, name := range functions {
				fn, err := protocol.ParseTypeName(name)
				if err != nil {
					return usagef("--function: %w", err)
				}
				selection.Functions = append(selection.Functions, fn)
			}
			return runStates(cmd.Context(), p, &flags, args[0] == "-", func(ctx context.Context, c statefile.Config) (report *statefile.Report, err error) {
				err = writeFile(p, args[0], func(to io.Writer) error {
					report, err = statefile.Export(ctx, c, selection, format, to)
					return err
				})
				return report, err
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().StringSliceVar(&functions, "function", nil, "only the states of this function, like shop/cart; can be repeated")
	cmd.Flags().StringVar(&prefix, "prefix", "", "only the states of ids that begin with this")
	return cmd
}

const (
	compressedEnding = ".gz"
	parquetEnding    = ".parquet"
)

// writeFile writes a file that has its name only once it is whole. - is standard output.
func writeFile(p *program, name string, write func(io.Writer) error) error {
	if name == "-" {
		return write(p.out)
	}
	f, err := createFile(name, privateFile)
	if err != nil {
		return asUsage(err)
	}
	defer f.discard()
	if strings.HasSuffix(name, compressedEnding) {
		z := gzip.NewWriter(f)
		if err := write(z); err != nil {
			return err
		}
		err = z.Close()
	} else {
		err = write(f)
	}
	if err != nil {
		return err
	}
	if f.earlier != nil && f.earlier.Mode()&othersRead != 0 && runtime.GOOS != "windows" {
		fmt.Fprintf(p.err, "warning: every user of this machine can read %s, as the file that it replaces: run chmod o= %s\n", name, wording.ShellWord(name))
	}
	return f.complete()
}
