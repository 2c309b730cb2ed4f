// Package dial connects Kafka clients to brokers, and keeps them from waiting for a silent broker.
//
// A broker can stay in the cluster while it answers no client, because of a listener, a load
// balancer or a firewall rule. franz-go sends Metadata, FindCoordinator and other lookups to a
// random broker, also to one that has just been silent, and waits 10 to 20 s each time. It has no
// option to choose the broker, so this package makes such a request time out early, and the client
// repeats it with the next broker.
//
//	dial.go     the dialer of one client
//	conn.go     a connection that notices an overdue lookup
//	brokers.go  which brokers are silent; the clients of a cluster share that knowledge
//	limit.go    a broker that limits the rate of new connections
//
// Only lookups and reads from a coordinator are given up. A request that changes something, a fetch
// and a heartbeat always get the client's whole time-out.
package dial

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Func opens a connection without TLS.
type Func = func(ctx context.Context, network, address string) (net.Conn, error)

// Over is the client option for another network than the machine's. With kgo.Dialer in its place,
// a client would bypass this package.
func Over(network Func) kgo.Opt { return over{kgo.Dialer(network), network} }

type over struct {
	kgo.Opt
	network Func
}

// Options returns the options of one new client, with a dialer added. Config is nil without TLS.
func (b *Brokers) Options(config *tls.Config, options []kgo.Opt) []kgo.Opt {
	d := &dialer{brokers: b, tls: config}
	options = slices.Concat([]kgo.Opt{kgo.WithHooks(d), Over((&net.Dialer{}).DialContext)}, options)
	for i, option := range options {
		if o, is := option.(over); is {
			d.network, options[i] = o.network, kgo.Dialer(d.dial)
		}
	}
	return options
}

// dialer opens the connections of one client.
type dialer struct {
	brokers *Brokers
	network Func
	tls     *tls.Config

	open                        context.Context // done when the client is closed, which ends its probes
	dialTimeout, requestTimeout time.Duration
}

// dialerOf returns nil for a client that was opened without Brokers.Options.
func dialerOf(client *kgo.Client) *dialer {
	hooks, _ := client.OptValue(kgo.WithHooks).([]kgo.Hook)
	for _, hook := range hooks {
		if d, is := hook.(*dialer); is {
			return d
		}
	}
	return nil
}

// IsSilent reports whether the broker at an address of a client's cluster is known to be silent.
func IsSilent(client *kgo.Client, address string) bool {
	d := dialerOf(client)
	if d == nil {
		return false
	}
	d.brokers.mu.Lock()
	defer d.brokers.mu.Unlock()
	b := d.brokers.all[address]
	return b != nil && b.silent
}

// OnNewClient implements kgo.HookNewClient. The client calls it before it dials.
func (d *dialer) OnNewClient(client *kgo.Client) {
	d.open = client.Context()
	d.dialTimeout = client.OptValue(kgo.DialTimeout).(time.Duration)
	d.requestTimeout = client.OptValue(kgo.RequestTimeoutOverhead).(time.Duration)
}

func (d *dialer) dial(ctx context.Context, _, address string) (net.Conn, error) {
	to := d.brokers.at(address)
	if to.stillSilent(d) {
		return nil, silentError("dial", address)
	}
	if !to.awaitLimit(ctx) {
		return nil, ctx.Err()
	}
	dialing, giveUp := context.WithCancel(ctx)
	defer giveUp()
	defer time.AfterFunc(to.patience(), func() {
		if to.provesSilent(d) {
			giveUp()
		}
	}).Stop()
	began := time.Now()
	c, err := d.connect(dialing, address)
	switch {
	case err == nil:
		return newConn(c, d, to, began), nil
	case dialing.Err() != nil && ctx.Err() == nil:
		return nil, silentError("dial", address)
	}
	return nil, err
}

// connect opens a connection that nobody watches.
func (d *dialer) connect(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.dialTimeout)
	defer cancel()
	plain, err := d.network(ctx, "tcp", address)
	if err != nil || d.tls == nil {
		return plain, err
	}
	config := d.tls.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address) // the address has just been dialed
	}
	secure := tls.Client(plain, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		plain.Close()
		return nil, err
	}
	return secure, nil
}

// ErrSilent is the error of a dial or a lookup that was given up early.
var ErrSilent = errors.New("does not answer, while others do")

// silentError wraps the time-out that the client would have got later, so the client retries as usual.
func silentError(operation, address string) error {
	timeout := &net.OpError{Op: operation, Net: "tcp", Err: os.ErrDeadlineExceeded}
	return fmt.Errorf("the broker at %s %w: %w", address, ErrSilent, timeout)
}
