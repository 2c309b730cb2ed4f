package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/serving"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file has both sides of the process in which dev runs a rebuilt program. That process reads the
// settings of dev from its standard input, and writes its report to a file, because its standard output
// is the user's. It stops at the end of its input, which comes even if dev is killed.

// reportVariable names the file of the report. Only dev sets it.
const reportVariable = "_STATEFUN_KAFKA_DEV_REPORT"

// devSettings are what a rebuilt program takes over from dev.
type devSettings struct {
	plan.Addresses
	Logs serving.Logs
}

// A report says that a rebuilt program serves its functions.
type report struct {
	Address, Module string
	Remarks         remarks
}

const (
	// startTimeout includes the opening of the dependencies.
	startTimeout = time.Minute
	// stopTimeout leaves time to close the dependencies after the drain.
	stopTimeout = 2 * statefun.DefaultGrace
)

// serveForDev is the main function of a rebuilt program.
func serveForDev(app *sf.App, reportFile string) int {
	// Ctrl-C reaches this process too, but the worker needs the functions until it has drained.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGTERM)
	var settings devSettings
	declared, err := sf.PlanOf(app)
	if err = errors.Join(err, os.Unsetenv(reportVariable), json.NewDecoder(os.Stdin).Decode(&settings)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return cli.ExitUsage
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() { // Nobody waits for it: it ends with the process.
		_, _ = io.Copy(io.Discard, os.Stdin) // An error ends the input too.
		stop()
	}()
	found := watch(declared)
	server := serving.Server{Addr: anyLocalPort, Log: settings.Logs.Logger(), Listening: func(address net.Addr) error {
		text, err := json.Marshal(report{address.String(), string(declared.Module(settings.Addresses)), found})
		return errors.Join(err, os.WriteFile(reportFile, text, 0o600))
	}}
	if err := server.Run(ctx, declared); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return cli.ExitFailure
	}
	return cli.ExitOK
}

// startVersion builds the program and starts it. The compiler and the program print their own errors.
func (d *devFunctions) startVersion(ctx context.Context, from *sources) (*version, error) {
	folder, err := os.MkdirTemp("", "statefun-kafka-")
	if err != nil {
		return nil, fmt.Errorf("make a folder for the program: %w", err)
	}
	p := &devProcess{folder: folder, program: filepath.Join(folder, serving.ProgramName()), reportFile: filepath.Join(folder, ".report")}
	if err = from.build(ctx, p.program); err == nil {
		err = p.start(d.settings, d.log)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(folder))
	}
	r, err := p.awaitReport(ctx)
	if err != nil {
		return nil, errors.Join(err, p.stop())
	}
	proxy, closeIdle := proxyTo(r.Address)
	return &version{module: []byte(r.Module), remarks: r.Remarks, handler: proxy, stop: func() error {
		closeIdle()
		return p.stop()
	}}, nil
}

// A devProcess is a rebuilt program, as dev sees it.
type devProcess struct {
	folder, program, reportFile string

	interrupt context.CancelFunc
	ended     chan struct{}
	err       error // set before ended is closed
}

func (p *devProcess) start(settings devSettings, log *slog.Logger) error {
	ctx, interrupt := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, p.program, os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), reportVariable+"="+p.reportFile), os.Stdout, os.Stderr
	input, err := cmd.StdinPipe()
	if err == nil {
		cmd.Cancel, cmd.WaitDelay = input.Close, stopTimeout
		err = cmd.Start()
	}
	if err != nil {
		interrupt()
		return fmt.Errorf("start the program: %w", err)
	}
	_ = json.NewEncoder(input).Encode(settings) // It fails only if the program has ended, which awaitReport finds.
	p.interrupt, p.ended = interrupt, make(chan struct{})
	go func() { // stop waits for it
		defer close(p.ended)
		if err := cmd.Wait(); !errors.Is(err, context.Canceled) {
			p.err = err
		}
		if _, served := p.readReport(); served && ctx.Err() == nil {
			log.Error("the rebuilt program has ended: messages wait until a source file is saved again", "error", p.err)
		}
	}()
	return nil
}

// readReport reports false until the whole file is written.
func (p *devProcess) readReport() (r report, isWritten bool) {
	text, err := os.ReadFile(p.reportFile)
	return r, err == nil && json.Unmarshal(text, &r) == nil
}

func (p *devProcess) awaitReport(ctx context.Context) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for backoff.Sleep(ctx, 20*time.Millisecond) {
		if r, isWritten := p.readReport(); isWritten {
			return r, nil
		}
		select {
		case <-p.ended:
			return report{}, errors.New("the program has ended at its start")
		default:
		}
	}
	return report{}, fmt.Errorf("the program has not reached worker.Main and opened its dependencies within %s", startTimeout)
}

func (p *devProcess) stop() error {
	p.interrupt()
	<-p.ended
	return errors.Join(p.err, os.RemoveAll(p.folder))
}
