package serving

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Server serves the functions of an application over HTTP.
type Server struct {
	Addr      string
	TokenFile string // Without it, Addr must be on loopback, or Open must be set.
	Open      bool
	Drain     time.Duration // 0 is the default
	Log       *slog.Logger
	// Listening is told the address once calls are accepted. It may be nil.
	Listening func(net.Addr) error
}

// Run opens the dependencies, and serves until ctx ends. It listens only after they are open, so that
// a probe of the port tells whether the server is ready. It closes them after the drain.
func (s Server) Run(ctx context.Context, app *plan.App) (err error) {
	h, err := app.Handler()
	if err != nil {
		return err
	}
	h.Logger, h.Grace, h.Open = s.Log, s.Drain, s.Open
	if s.TokenFile != "" {
		tokens, err := openTokenFile(s.TokenFile, s.Log)
		if err != nil {
			return fmt.Errorf("--token-file: %w", err)
		}
		statefun.DemandToken(h, tokens.has)
	}
	if at, err := net.ResolveTCPAddr("tcp", s.Addr); err == nil && !at.IP.IsLoopback() && s.TokenFile == "" && !s.Open {
		return fmt.Errorf("anybody who reaches %s could run the functions and their steps: "+
			"give --token-file FILE, or --open if only workers can reach it", s.Addr)
	}
	closeAll, err := app.Open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeAll()) }()
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", s.Addr)
	if err != nil {
		return fmt.Errorf("serve the functions: %w", err)
	}
	if s.Listening != nil {
		if err := s.Listening(listener.Addr()); err != nil {
			return errors.Join(err, listener.Close())
		}
	}
	return h.Serve(ctx, listener)
}

func defineServe(flags *flag.FlagSet) func(context.Context, *plan.App) error {
	host := flags.String("host", "127.0.0.1", "address to listen at, 0.0.0.0 for all")
	port := flags.Uint("port", 8000, "port to listen at")
	tokenFile := flags.String("token-file", "", "file with tokens, one on each line, of which every call must have one, or $STATEFUN_FUNCTION_TOKEN_FILE")
	open := flags.Bool("open", false, "let other machines call without a token, or $STATEFUN_OPEN")
	drain := drainFlag{duration: duration(statefun.DefaultGrace)}
	flags.Var(&drain, "drain", "how long running calls may take after SIGTERM (steps: up to 2m by default), or $STATEFUN_DRAIN")
	logs := Logs{Format: "text"}
	flags.TextVar(&logs.Level, "log-level", slog.LevelInfo, "lowest level to log: debug, info, warn or error, or $STATEFUN_LOG_LEVEL")
	flags.Var(&logs.Format, "log-format", "text, json, or auto: text on a terminal and JSON otherwise, or $STATEFUN_LOG_FORMAT")
	return func(ctx context.Context, app *plan.App) error {
		return Server{
			Addr: net.JoinHostPort(*host, fmt.Sprint(*port)), TokenFile: *tokenFile, Open: *open, Log: logs.Logger(), Drain: drain.given,
		}.Run(ctx, app)
	}
}

// A drainFlag tells the default, which the steps of workflows make longer, from a time that was given.
type drainFlag struct {
	duration
	given time.Duration
}

// Set implements flag.Value.
func (f *drainFlag) Set(text string) error {
	err := f.duration.Set(text)
	f.given = max(time.Duration(f.duration), time.Nanosecond) // Here 0 means no wait.
	return err
}

// A duration is a flag that also takes the unit min, as the flags of a worker do.
type duration time.Duration

// String implements flag.Value.
func (d *duration) String() string { return time.Duration(*d).String() }

// Set implements flag.Value.
func (d *duration) Set(text string) error {
	parsed, err := time.ParseDuration(strings.Replace(text, "min", "m", 1))
	if err != nil || parsed < 0 {
		return errors.New("write a number and a unit, such as 30s or 2m")
	}
	*d = duration(parsed)
	return nil
}
