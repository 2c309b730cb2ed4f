package debian

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// nobody is the user and group of the server when the test is root, as whom PostgreSQL does not run.
const nobody = 65534

// Postgres is a PostgreSQL server. Its database and its user are "postgres", without a password.
type Postgres struct {
	// Port is on 127.0.0.1, and stays the same after a restart.
	Port int

	logs, home, programs string
	user                 *syscall.Credential // nil is the user of the test
	server               *process.Process    // nil before the first start
}

// StartPostgres starts a server with an empty database, and with its logs in the folder.
func StartPostgres(ctx context.Context, folder string) (*Postgres, error) {
	port, err := realkafka.FreePort()
	if err != nil {
		return nil, err
	}
	p := &Postgres{Port: port, logs: folder, programs: unpacked("postgresql")}
	if err = p.makeHome(); err == nil {
		err = complete(p.command("initdb", "--no-sync", "--auth=trust", "--username=postgres", "--locale=C", "--encoding=UTF8", "data"))
	}
	if err == nil {
		err = p.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set up PostgreSQL: %w", err), p.Close())
	}
	return p, nil
}

// RunPostgres runs a server until the end of the test.
func RunPostgres(t testing.TB) *Postgres {
	t.Helper()
	p, err := StartPostgres(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// makeHome makes the folder for the data. Root's cache folder and TMPDIR may be closed to other
// users, so a server that root starts lives in /tmp, with a copy of the unpacked programs.
func (p *Postgres) makeHome() (err error) {
	if os.Geteuid() != 0 {
		p.home, err = os.MkdirTemp("", "postgres-")
		return err
	}
	p.user = &syscall.Credential{Uid: nobody, Gid: nobody}
	if p.home, err = os.MkdirTemp("/tmp", "postgres-"); err != nil {
		return err
	}
	if from := p.programs; from != "" {
		p.programs = filepath.Join(p.home, "programs")
		err = complete(exec.Command("cp", "-a", from, p.programs))
	}
	return errors.Join(err, os.Chown(p.home, nobody, nobody))
}

func (p *Postgres) command(program string, args ...string) *exec.Cmd {
	cmd := commandIn(p.programs, "postgresql", program, args...)
	cmd.Dir, cmd.SysProcAttr = p.home, &syscall.SysProcAttr{Credential: p.user}
	cmd.Env = append(cmd.Environ(), "LC_ALL=C") // Start looks for an English line in the log
	return cmd
}

func complete(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w\n%s", cmd, err, out)
	}
	return nil
}

// Start starts a stopped server, and waits until it accepts connections.
func (p *Postgres) Start(ctx context.Context) (err error) {
	cmd := p.command("postgres", "-D", "data", "-h", "127.0.0.1", "-p", strconv.Itoa(p.Port), "--unix_socket_directories=", "--fsync=off", "--jit=off")
	if p.server, err = process.Start("postgres", process.LogFile(p.logs, "postgres"), cmd); err != nil {
		return err
	}
	if p.server.Await(ctx, "ready to accept connections") == "" {
		return fmt.Errorf("PostgreSQL does not accept connections:\n%s", p.server.Tail(10))
	}
	return nil
}

// Stop is PostgreSQL's fast shutdown: it closes all connections, and keeps what was committed.
func (p *Postgres) Stop() error { return p.end(syscall.SIGINT) }

// Crash ends all processes of the server at once. The next start recovers from the write-ahead log.
func (p *Postgres) Crash() error { return p.end(syscall.SIGQUIT) }

func (p *Postgres) end(signal syscall.Signal) error {
	if p.server == nil {
		return nil
	}
	defer p.server.Kill()
	if err := p.server.Signal(signal); err != nil {
		return err
	}
	if !p.server.AwaitEnd() {
		return fmt.Errorf("PostgreSQL does not stop:\n%s", p.server.Tail(10))
	}
	return nil
}

// Restart is Stop and then Start.
func (p *Postgres) Restart(ctx context.Context) error {
	if err := p.Stop(); err != nil {
		return err
	}
	return p.Start(ctx)
}

// Close stops the server and removes its data.
func (p *Postgres) Close() error { return errors.Join(p.Stop(), os.RemoveAll(p.home)) }
