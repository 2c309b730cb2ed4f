package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/keystore"
	"github.com/statefun-kafka/statefun-kafka/internal/lograte"
)

const (
	// fetchTime bounds one fetch.
	fetchTime = 10 * time.Second
	// firstPause is the least time between two fetches after a failure or a refusal. It doubles up to longestPause while these go on, because token
	// servers limit their requests, and some charge for each token.
	firstPause   = time.Second
	longestPause = 30 * time.Second
	// soonestRenewal bounds the fetches at a server that gives out the same token until its last moment.
	soonestRenewal = 250 * time.Millisecond
	// readEvery is how often a token file is read.
	readEvery = 5 * time.Second
	// warnEvery is the time between two warnings about a log-in that goes on failing.
	warnEvery = 30 * time.Second
)

// Config says where the tokens of a log-in come from. It holds a secret: never print it.
type Config struct {
	// Name is what errors, the log and the metrics call the log-in.
	Name                             string
	TokenURL, ClientID, ClientSecret string
	Scope                            string
	TokenFile, AssertionFile         string
	// Parameters are further fields of the request for a token. They are encoded as a form, so that a Config can be compared.
	Parameters string
	// TLS is for the token server.
	TLS keystore.ClientFiles
	// Header carries the token; empty: Authorization.
	Header string
}

// Options are what the log-ins of a program have in common. Each may be nil.
type Options struct {
	Log     *slog.Logger
	Retries retried.Reporter
	Metrics *Metrics
	// Dial makes connections; nil: the system does.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Secret looks for a new secret of a log-in that the token server refuses. It returns the empty text if it finds none.
	Secret func(Config) string
}

// A Login keeps a valid token ready. It is safe for concurrent use. Only its goroutine fetches, so there is one fetch at a time.
type Login struct {
	config  Config
	options Options
	from    string // where tokens come from, for errors

	token atomic.Pointer[Token] // the last one that was fetched

	ctx     context.Context
	end     context.CancelFunc
	started sync.Once
	keeper  sync.WaitGroup
	refused chan struct{} // tells the goroutine that a server has refused the present token

	mu        sync.Mutex
	failure   error         // of the last fetch
	fetched   chan struct{} // closed when the next fetch has ended
	notBefore time.Time     // a refusal causes no fetch before this time
	revoked   revocations

	// Only the goroutine touches these fields.
	client Client
	warned lograte.Limiter
}

// New returns a log-in, which Close ends. It fetches nothing before Start or its first use.
func New(c Config, o Options) *Login {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
	l := &Login{config: c, options: o, refused: make(chan struct{}, 1), fetched: make(chan struct{}), client: NewClient(fetchTime)}
	l.ctx, l.end = context.WithCancel(context.Background())
	client := &l.client
	client.ID, client.Secret, client.Style, client.Scope, client.AssertionFile = c.ClientID, c.ClientSecret, EncodedBasic, c.Scope, c.AssertionFile
	client.Parameters, _ = url.ParseQuery(c.Parameters) // ConfigOf has encoded them
	switch u, err := url.Parse(c.TokenURL); {
	case c.TokenFile != "":
		client.URL, l.from = &url.URL{Scheme: "file", Path: filepath.ToSlash(c.TokenFile)}, "its file"
	case err != nil: // Each fetch fails then. Package module refuses such a URL.
		client.URL, l.from = &url.URL{}, "its tokenUrl"
	default:
		client.URL, l.from = u, u.Scheme+"://"+u.Host // the rest may have secrets
	}
	return l
}

// Start begins to fetch tokens, so that the first call need not wait, and a wrong secret shows without a call.
func (l *Login) Start() { l.started.Do(func() { l.keeper.Go(l.keep) }) }

// Close ends the fetching. Calls that are under way can still use the last token.
func (l *Login) Close() {
	l.end()
	l.started.Do(func() {})
	l.keeper.Wait()
}

// ErrRefused says that a server does not accept the tokens of a log-in.
var ErrRefused = errors.New("the server refuses the worker's token with status 401, also after a renewal")

// Do sends a request with the present token. If send reports that the server has refused the token, Do renews the token and sends once more.
// An error says that there is no token, or that the server has refused both. Waited is the time that Do has spent outside of send so far.
func (l *Login) Do(ctx context.Context, send func(t *Token, waited time.Duration) (refused bool)) error {
	t, waited := l.Ready(), time.Duration(0)
	if t == nil {
		began := time.Now()
		var err error
		if t, err = l.Token(ctx); err != nil {
			return err
		}
		waited = time.Since(began)
	}
	if !send(t, waited) {
		return nil
	}
	began := time.Now()
	renewed, err := l.renew(ctx, t)
	if err != nil {
		return err
	}
	if !send(renewed, waited+time.Since(began)) {
		l.noteRevoked(t, renewed)
		return nil
	}
	l.options.Metrics.refusals.WithLabelValues(l.config.Name).Inc()
	return fmt.Errorf("the log-in for %s fails: %w: check that the server accepts tokens from %s, and their scope and audience", l.config.Name, ErrRefused, l.from)
}

// Ready returns the present token without waiting; nil: there is no valid one.
func (l *Login) Ready() *Token {
	if t := l.token.Load(); t != nil && time.Until(t.expires) > 0 {
		return t
	}
	return nil
}

// Token returns a valid token. It waits for a fetch unless the last one has failed: during an outage, callers learn of it at once.
func (l *Login) Token(ctx context.Context) (*Token, error) {
	l.Start()
	l.mu.Lock()
	t, failure, fetched := l.Ready(), l.failure, l.fetched
	l.mu.Unlock()
	switch {
	case t != nil:
		return t, nil
	case failure != nil:
		return nil, failure
	}
	return l.await(ctx, fetched)
}

// renew returns the token with which to repeat a refused request. That is the same token if no fetch is allowed soon.
func (l *Login) renew(ctx context.Context, refused *Token) (*Token, error) {
	l.options.Metrics.refusals.WithLabelValues(l.config.Name).Inc()
	l.mu.Lock()
	t, failure, fetched, soon := l.token.Load(), l.failure, l.fetched, time.Until(l.notBefore) <= firstPause
	if t.secret == refused.secret {
		l.revoked.suspect = refused
		l.wantToken()
	}
	l.mu.Unlock()
	switch {
	case t.secret != refused.secret:
		return t, nil
	case failure != nil:
		return nil, failure
	case !soon:
		return t, nil
	}
	return l.await(ctx, fetched)
}

// Answered takes in the status of a request. Some servers answer an ended token with 400, 404 or a redirect, and a token in doubt would then be
// sent for ever. So such a status renews it for later requests. This request is not repeated, because it may have acted. The Login may be nil.
func (l *Login) Answered(t *Token, status int) {
	failed := status >= http.StatusMultipleChoices && status <= http.StatusInternalServerError && status != http.StatusNotModified
	if !failed || status == http.StatusTooManyRequests || Refuses(status, true) || l == nil || !t.InDoubt() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token.Load() == t {
		l.wantToken()
	}
}

// wantToken tells the goroutine to replace the present token. The caller holds mu.
func (l *Login) wantToken() {
	select {
	case l.refused <- struct{}{}:
	default:
	}
}

// await returns the outcome of the next fetch.
func (l *Login) await(ctx context.Context, fetched <-chan struct{}) (*Token, error) {
	select {
	case <-fetched:
	case <-ctx.Done():
		return nil, fmt.Errorf("the log-in for %s waits for a token from %s: %w", l.config.Name, l.from, ctx.Err())
	case <-l.ctx.Done():
		return nil, fmt.Errorf("the log-in for %s has ended, because the module has changed or the worker stops", l.config.Name)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil {
		return nil, l.failure
	}
	return l.token.Load(), nil
}

// Failure says why the log-in has no valid token. It is nil before the first fetch has ended.
func (l *Login) Failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Ready() != nil {
		return nil
	}
	return l.failure
}

// keep fetches tokens until Close.
func (l *Login) keep() {
	failures, refusals := 0, 0 // in a row
	for {
		began := time.Now()
		token, renewIn, err := l.fetch()
		if l.ctx.Err() != nil {
			return
		}
		pause := backoff.After(refusals, firstPause, longestPause)
		switch {
		case refusals == 0:
			pause = 0
		case l.client.fromFile(), l.renewalHelps():
			pause = firstPause
		}
		if err == nil {
			failures = 0
		} else {
			failures++
			pause = max(min(backoff.After(failures, firstPause, longestPause), renewIn), Pause(err, time.Now()))
			renewIn = pause
		}
		l.publish(token, err, time.Now().Add(pause))
		if !backoff.Sleep(l.ctx, min(pause, renewIn)) {
			return
		}
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(renewIn - pause):
		case <-l.refused:
			refusals++
			if time.Since(began) > 2*longestPause {
				refusals = 1
			}
			continue
		}
		if err == nil {
			refusals = 0
		}
	}
}

// fetch gets a token, and says after which time to fetch again at the latest. The last third of a token's life is for outages of the token server.
func (l *Login) fetch() (t *Token, renewIn time.Duration, err error) {
	ctx, cancel := context.WithTimeout(l.ctx, fetchTime)
	defer cancel()
	began := time.Now()
	secret, life, err := l.ask(ctx)
	if life <= 0 || l.client.fromFile() { // Then only the server knows whether the token is valid.
		life = UnknownLife
	}
	if err == nil {
		t, err = newToken(cmp.Or(l.config.Header, "Authorization"), secret, time.Now().Add(life), l.token.Load())
	}
	if err != nil {
		err = fmt.Errorf("the log-in for %s gets no token from %s: %w%s", l.config.Name, l.from, err, adviceFor(err))
	}
	switch {
	case l.client.fromFile():
		return t, readEvery, err
	case err != nil:
		return nil, longestPause, err
	case life == UntilRefused:
		t.doubtFrom = time.Now().Add(UnknownLife)
	}
	return t, max(life/3*2-time.Since(began), soonestRenewal), nil
}

// ask fetches a token with the certificates that the files have now, because certificates are replaced while a worker runs.
func (l *Login) ask(ctx context.Context) (secret string, life time.Duration, err error) {
	trust, err := l.config.TLS.Load()
	if err != nil {
		return "", 0, err
	}
	c := &l.client
	c.HTTP.Transport = &http.Transport{
		Proxy: func(r *http.Request) (*url.URL, error) { return ProxyFor(r.URL) }, DialContext: l.options.Dial, DisableKeepAlives: true,
		TLSClientConfig: trust, ForceAttemptHTTP2: true,
	}
	secret, life, err = c.Fetch(ctx)
	if !mayBeOfStyle(err) || c.Secret == "" || l.options.Secret == nil {
		return secret, life, err
	}
	if found := l.options.Secret(l.config); found != "" && found != c.Secret {
		c.Secret, c.accepted = found, false // for the next fetch: a secret with other characters may need another style
	}
	return "", 0, err
}

// publish tells callers, the log and the metrics of the outcome of a fetch.
func (l *Login) publish(t *Token, err error, notBefore time.Time) {
	l.mu.Lock()
	recovered := l.failure != nil && err == nil
	if err == nil {
		l.token.Store(t)
	}
	l.failure, l.notBefore = err, notBefore
	select {
	case <-l.refused: // that was about the token before
	default:
	}
	close(l.fetched)
	l.fetched = make(chan struct{})
	l.mu.Unlock()

	l.options.Metrics.fetched(l.config.Name, err)
	switch {
	case recovered:
		l.options.Log.Info("a log-in gets tokens again", "login", l.config.Name)
	case err != nil && l.warned.Allow(time.Now(), warnEvery):
		l.options.Retries.Report(retried.Failure{Job: "get a token for the log-in of " + l.config.Name, Err: err})
		l.options.Log.Warn("could not get a token for the log-in of "+l.config.Name+", trying again", "has_valid_token", l.Ready() != nil, "error", err)
	}
}

// A Slot has the log-in of one endpoint or HTTP egress, which a reload may add, replace or remove at any time.
type Slot struct{ now atomic.Pointer[Login] }

// SlotOf returns a slot with a log-in that stays.
func SlotOf(l *Login) *Slot {
	s := &Slot{}
	s.now.Store(l)
	return s
}

// Login returns the present log-in; nil: there is none. The slot may be nil.
func (s *Slot) Login() *Login {
	if s == nil {
		return nil
	}
	return s.now.Load()
}
