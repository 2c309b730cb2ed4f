package worker

import (
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/login"
)

// revokedLogins returns a hindrance for each log-in whose tokens end early again and again. Its calls succeed, so nothing else shows why they are slow.
func (w *runningWorker) revokedLogins() (list []control.Hindrance) {
	for _, name := range w.logins.Revoked() {
		list = append(list, control.Hindrance{
			Kind: control.HindranceRetrying, What: "the tokens of worker " + w.self.Name + " for " + name + " are revoked again and again",
			Why: login.RevokedCause, Advice: login.RevokedAdvice,
		})
	}
	return list
}
