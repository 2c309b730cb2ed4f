// Package kafka opens clients from addresses and Java property names, for the worker, the commands and the tests alike. No other package
// opens clients, except broker, so that security and time-outs are the same everywhere.
//
// Modules configure Kafka with the property names of the Java clients. properties.go lists them: each is mapped to the Go client,
// checked, or ignored with a warning that says why. Unknown names are ignored with a warning too. Authentication is in sasl.go with
// jaas.go, login.go, oauth.go and those of the clouds: aws.go, msk.go, azure.go and google.go.
// Encryption is in tls.go, and registrylogin.go has both for a schema registry. Secrets are never part of an error, a warning or a printed Settings.
package kafka

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Settings say how clients are opened. They hold secrets, which they do not print.
type Settings struct {
	brokers  []string
	opts     []kgo.Opt
	warnings []module.Problem
	session  time.Duration
	login    *Login        // nil: there is none
	tls      *tls.Config   // nil: plain text
	dialed   *dial.Brokers // shared by all clients of the cluster
}

// NewSettings turns Java properties into the settings of clients; of a name given twice the later one counts.
// Key and trust stores are read. The error is of type module.Errors and holds all problems of all properties.
func NewSettings(brokers []string, props []module.Property) (Settings, error) {
	d := newDraft(props)
	d.properties(props)
	d.connect()
	if len(brokers) == 0 {
		brokers = d.brokers
	}
	if len(brokers) == 0 {
		d.problem(module.Property{}, "no broker is given", "give "+wording.Brokers.String()+", or an address in the module")
	}
	if len(d.problems) > 0 {
		module.SortProblems(d.problems)
		return Settings{}, module.Errors(d.problems)
	}
	module.SortProblems(d.warnings)
	addresses := make([]string, len(brokers))
	for i, b := range brokers {
		addresses[i] = module.BrokerAddress(b)
	}
	s := Settings{brokers: addresses, opts: d.opts, warnings: d.warnings, session: d.session, tls: d.tls, dialed: dial.NewBrokers(addresses)}
	if d.way != nil {
		s.login = loginBy(d.way)
	}
	return s, nil
}

// Open opens a client; the given options win over the properties. Nothing is sent to a broker yet.
//
// A connection that is closed at once is an error: kgo.AlwaysRetryEOF stays off. A proxy whose broker is dead closes connections like this.
// With the option the group client would retry the same address until its retries are used up, because it looks for another coordinator
// only when it cannot connect. Without it the client gives up its partitions, and the worker takes them over again from its own disk
// when brokers answer. A broker that requires TLS closes connections in the same way, and that must be reported at the start.
func (s Settings) Open(opts ...kgo.Opt) (*kgo.Client, error) {
	if s.dialed == nil {
		s.dialed = dial.NewBrokers(s.brokers)
	}
	limit := newFetchLimit()
	all := append([]kgo.Opt{
		kgo.SeedBrokers(s.brokers...), kgo.MetadataMinAge(leaderLook), kgo.MetadataMaxAge(staleLook), kgo.FetchMaxWait(fetchWait),
		kgo.RecheckPreferredReplicaInterval(followerLook),
		kgo.WithHooks(timestamps{}, limit, &throttleWatch{}), kgo.WithDecompressor(limit), kgo.RetryBackoffFn(s.dialed.Backoff(limit.backoff)),
	}, s.With(opts...).opts...)
	if s.login != nil {
		all = append(all, kgo.SASL(watched{s.login}))
	}
	client, err := kgo.NewClient(s.dialed.Options(s.tls, all)...)
	if err != nil {
		return nil, fmt.Errorf("open a client of %s: %w", strings.Join(s.brokers, ","), err)
	}
	return client, nil
}

// With returns settings with further options, which win over those before.
func (s Settings) With(opts ...kgo.Opt) Settings {
	s.opts = slices.Concat(s.opts, opts)
	return s
}

// LogSilentBrokers has the clients of the cluster log when a broker stops answering them.
func (s Settings) LogSilentBrokers(log *slog.Logger) { s.dialed.LogTo(log) }

// SilentBrokers returns a sentence for each broker that does not answer the clients of the cluster.
func (s Settings) SilentBrokers() []string { return s.dialed.Silent() }

// Brokers returns the bootstrap addresses.
func (s Settings) Brokers() []string { return slices.Clone(s.brokers) }

// SessionTimeout returns session.timeout.ms, 0 when it is not given.
func (s Settings) SessionTimeout() time.Duration { return s.session }

// Warnings tells which properties have no effect, and why.
func (s Settings) Warnings() []string {
	var lines []string
	for _, w := range s.warnings {
		lines = append(lines, w.Error())
	}
	return lines
}

// String names the brokers only; the rest may be secret.
func (s Settings) String() string { return "kafka at " + strings.Join(s.brokers, ",") }

// GoString is String, so that %#v shows no more.
func (s Settings) GoString() string { return s.String() }
