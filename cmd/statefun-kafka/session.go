package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
)

// session is one command that asks a running application.
type session struct {
	*program
	api    *client.Client
	asJSON bool
	flags  *adminFlags
}

// command completes a command: it gets the flags, and run gets the client.
func (f *adminFlags) command(p *program, cmd *cobra.Command, run func(context.Context, *session, []string) error) *cobra.Command {
	f.add(cmd.Flags())
	printsJSON(cmd, byFlagOrVariable)
	cmd.Long = cmp.Or(cmd.Long, cmd.Short+".") + exitCodeHelp
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := f.open(p)
		if err != nil {
			return err
		}
		return run(cmd.Context(), s, args)
	}
	return cmd
}

func (f *adminFlags) open(p *program) (*session, error) {
	asJSON, err := f.output.json()
	if err != nil {
		return nil, err
	}
	base, err := f.base(p)
	if err != nil {
		return nil, usageError{err}
	}
	token, err := f.readToken()
	if err != nil {
		return nil, usageError{err}
	}
	encryption, err := f.certificates.tls()
	if err != nil {
		return nil, usageError{err}
	}
	return &session{p, client.New(client.Config{URL: base, Token: token, TLS: encryption, Dial: p.network.dial}), asJSON, f}, nil
}

// print writes the answer: as one JSON document, or as text.
func (s *session) print(document any, text func() error) error {
	if s.asJSON {
		return printDocument(s.out, document)
	}
	return text()
}

// next is a command that helps to go on; pasted into the same shell it asks the same worker.
func (s *session) next(words ...string) string {
	line := "statefun-kafka"
	for _, word := range words {
		line += " " + shellWord(word)
	}
	if s.flags.url != "" {
		line += " --admin " + shellWord(s.flags.url)
	}
	return line
}
