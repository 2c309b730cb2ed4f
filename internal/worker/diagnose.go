package worker

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// loginTimeout bounds the login that finds out whether the brokers take the worker's password.
const loginTimeout = 2 * time.Second

// hindrance finds out what keeps the worker from its group or from committing and is no fault of a topic; empty: nothing of the kind.
// The client's errors do not tell: it tries again until the time is over. Waits says that the worker waits for the group or its partitions.
func (w *runningWorker) hindrance(ctx context.Context, waits bool) string {
	if what, advice := w.clients.settings.Refusal(w.clients.login(ctx)); what != "" {
		return what + ": " + advice
	}
	if !waits {
		return ""
	}
	strangers, command := w.peers.Strangers(ctx)
	switch {
	case command:
		return "a command works on the application in place of its workers, such as state import or rescale: this worker runs when that has ended"
	case len(strangers) > 0:
		return fmt.Sprintf("another consumer is in the group %s: client %s: stop it, or give it another group id", w.peers.Name, strings.Join(strangers, ", client "))
	}
	return ""
}

// login logs in on a new connection: those that are open go on after the password was changed.
func (k *clients) login(ctx context.Context) error {
	if k.password == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	client, err := k.settings.Open()
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}

// renews lets a login, which may be nil, take over another password from the module once it is refused. Nothing else of the module is
// taken over. Whose says which cluster it is for.
func (c *Config) renews(l *kafka.Login, whose string) *kafka.Login {
	if l == nil || c.Reload == nil {
		return l
	}
	said := ""
	l.Refused = func() {
		m, err := c.Reload()
		switch {
		case err != nil && err.Error() != said:
			said = err.Error()
			c.Logger.Warn("authentication failed, and the module cannot be read for a new password", "cluster", whose, "error", err)
		case err == nil && l.Renew(m):
			said = ""
			c.Logger.Info("authentication failed: using the module's new password from now on", "cluster", whose)
		}
	}
	return l
}
