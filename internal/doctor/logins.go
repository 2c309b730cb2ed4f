package doctor

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
)

// Login is a log-in at functions or services.
type Login struct {
	For string
	// Error is why it gets no token, and Skipped why none was fetched.
	Error, Skipped string
	// FromFile is set if it needs a file, which may exist only where the workers run.
	FromFile bool
}

// fetchTokens fetches one token for each log-in. The token is sent nowhere: a call or a request may have effects.
func fetchTokens(ctx context.Context, s Settings) []Login {
	found := make([]Login, len(s.Module.Logins))
	var steps []func()
	for i := range found {
		c, one := login.ConfigOf(&s.Module.Logins[i]), &found[i]
		*one = Login{For: c.Name, FromFile: c.TokenFile != "" || c.AssertionFile != "" || c.TLS.ClientCert != "" || c.TLS.TrustCACerts != ""}
		if !s.Endpoints {
			one.Skipped = "--endpoints=false"
			continue
		}
		steps = append(steps, func() {
			l := login.New(c, login.Options{Dial: s.Dial})
			defer l.Close()
			if _, err := l.Token(ctx); err != nil {
				one.Error = err.Error()
			}
		})
	}
	together(steps...)
	return found
}

func loginsGetTokens(f *Facts) (list []verdict) {
	for _, l := range f.Logins {
		advice := "correct the log-in, or start its token server; until then calls and requests wait"
		if l.FromFile {
			advice += ". If only the workers have its file, run doctor beside a worker"
		}
		switch {
		case l.Error != "":
			list = append(list, broken(advice, "%s", l.Error).of(l.For))
		case l.Skipped != "":
			list = append(list, unknown("", "not checked: %s", l.Skipped).of(l.For))
		default:
			list = append(list, ok("gets a token; statefun-kafka status shows whether it is accepted").of(l.For))
		}
	}
	if len(list) == 0 {
		list = append(list, ok("no log-in at a function or service is known"))
	}
	return list
}
