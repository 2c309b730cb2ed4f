package process

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// A Worker is a process that runs an application: the command, or a program on package embedded, with a log in JSON.
type Worker struct {
	*Process
	admin atomic.Pointer[string]
}

// WebOpen is the variable by which a worker lets the web clients of a test in without a token.
const WebOpen = "STATEFUN_WEB_OPEN=true"

// UserToken returns the token that the workers of a test demand at the admin API, unless they have tokens of their own.
func UserToken() string { return access.FindUserToken(os.LookupEnv).Read() }

// Authorize adds UserToken to a request for the admin API or the console's first page.
func Authorize(r *http.Request) *http.Request {
	if strings.HasPrefix(r.URL.Path, "/api/") || r.URL.Path == "/" {
		r.Header.Set("Authorization", "Bearer "+UserToken())
	}
	return r
}

// StartWorker starts a worker as Start does any program; it waits for nothing.
func StartWorker(name, log string, cmd *exec.Cmd) (*Worker, error) {
	cmd.Env = append(cmd.Environ(), WebOpen)
	p, err := Start(name, log, cmd)
	if err != nil {
		return nil, err
	}
	return &Worker{Process: p}, nil
}

// Admin is where the admin server listens; empty as long as the log does not say it.
func (w *Worker) Admin() string {
	if known := w.admin.Load(); known != nil {
		return *known
	}
	admin := Attribute(w.Find(`"admin":`), "admin")
	if admin != "" {
		w.admin.Store(&admin)
	}
	return admin
}

// probes never keep a connection: the worker may be killed at any time.
var probes = &http.Client{Timeout: wait.Patience, Transport: &http.Transport{DisableKeepAlives: true}}

// Get asks the admin server; status 0 means no answer, and body says why.
func (w *Worker) Get(path string) (status int, body string) {
	admin := w.Admin()
	if admin == "" {
		return 0, "the log names no admin address"
	}
	request, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+admin+path, http.NoBody)
	if err != nil {
		return 0, err.Error()
	}
	request.Header.Set("Authorization", "Bearer "+UserToken())
	answer, err := probes.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, err.Error()
	}
	return answer.StatusCode, string(text)
}

// Ready asks /readyz.
func (w *Worker) Ready() bool {
	status, _ := w.Get("/readyz")
	return status == http.StatusOK
}

// AwaitReady waits until /readyz says yes, for as long as the worker lives. Each new reason that /readyz gives counts as progress.
func (w *Worker) AwaitReady(ctx context.Context) error {
	status, body, reasons := 0, "", map[string]bool{}
	wait.Poll(ctx, func() (int, bool) {
		status, body = w.Get("/readyz")
		reasons[numbers.ReplaceAllString(body, "")] = true // a reason may say how long it has held
		return len(reasons), status == http.StatusOK || w.Ended()
	})
	switch {
	case status == http.StatusOK:
		return nil
	case w.Ended():
		return fmt.Errorf("%s ended with code %d before it was ready:\n%s", w.Name, w.Code(), w.Tail(shownLines))
	}
	return fmt.Errorf("%s does not get ready: %s", w.Name, body)
}

var numbers = regexp.MustCompile(`\d[\d.hms]*`)

// Metric is the sum of all series whose name and labels hold all the parts; ok is false when there is none.
func (w *Worker) Metric(parts ...string) (sum float64, ok bool) {
	_, body := w.Get("/metrics")
	for lines := bufio.NewScanner(strings.NewReader(body)); lines.Scan(); {
		line := lines.Text()
		at := strings.LastIndexByte(line, ' ')
		if at < 0 || strings.HasPrefix(line, "#") || !HoldsAll(line[:at], parts) {
			continue
		}
		if n, err := strconv.ParseFloat(line[at+1:], 64); err == nil {
			sum, ok = sum+n, true
		}
	}
	return sum, ok
}

// Stop asks the worker to leave, which it has to do with exit code 0. One that hangs is killed.
func (w *Worker) Stop() error { return w.stop(wait.Patience) }

func (w *Worker) stop(patience time.Duration) error {
	if err := w.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	if !w.EndsWithin(patience) {
		_ = w.Signal(syscall.SIGQUIT) // its goroutines go to its log
		w.EndsWithin(patience)
		w.Kill()
		return fmt.Errorf("%s did not stop within %v; its goroutines are in %s", w.Name, patience, w.Log)
	}
	if code := w.Code(); code != 0 {
		return fmt.Errorf("%s stopped with code %d, not 0:\n%s", w.Name, code, w.Tail(shownLines))
	}
	return nil
}
