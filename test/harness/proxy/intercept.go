package proxy

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Request is a request on its way to a Kafka broker.
type Request struct {
	// Key and ClientID are from the request's header.
	Key      kmsg.Key
	ClientID string

	frame  []byte
	target string
}

// An Interceptor sees a request before the broker does. While it blocks, the request and those behind it on its connection wait. If it returns
// false, the connection breaks and the broker does not get the request. It is called for several connections at once.
type Interceptor func(Request) (pass bool)

// Intercept adds an interceptor until remove is called. It needs a proxy to a Kafka broker. Close waits for interceptors that block.
func (p *Proxy) Intercept(i Interceptor) (remove func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interceptors = append(p.interceptors, &i)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.interceptors = slices.DeleteFunc(p.interceptors, func(other *Interceptor) bool { return other == &i })
	}
}

// admits reports whether all interceptors pass a request on.
func (p *Proxy) admits(frame []byte) bool {
	p.mu.Lock()
	interceptors := slices.Clone(p.interceptors)
	p.mu.Unlock()
	if len(interceptors) == 0 {
		return true
	}
	header := kbin.Reader{Src: frame[lengthSize:]}
	r := Request{Key: kmsg.Key(header.Int16()), frame: slices.Clone(frame), target: p.target}
	header.Int16() // the version
	header.Int32() // the correlation id
	if id := header.NullableString(); id != nil {
		r.ClientID = *id
	}
	return !slices.ContainsFunc(interceptors, func(i *Interceptor) bool { return !(*i)(r) })
}

// Send gives the request to its broker on a new connection, and waits for the answer, which no client gets. That is how a request arrives
// that was delayed in the network until its client had given the connection up.
func (r Request) Send(ctx context.Context) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.target)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		_, err = conn.Write(r.frame)
	}
	if err == nil {
		_, err = readFrame(conn, nil)
	}
	if err != nil {
		return fmt.Errorf("send a %s request to %s: %w", r.Key.Name(), r.target, err)
	}
	return nil
}
