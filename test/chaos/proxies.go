package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// brokerProxies are the proxies through which one client reaches the brokers, in the order of the brokers' ids.
// A fault may also gather those of several clients.
type brokerProxies []*proxy.Proxy

// startProxies starts a proxy for each broker, and adds a listener for that proxy to the broker's options. So it must be called before the
// brokers start. The filter can make the brokers look like those of another service.
func startProxies(number int, brokers []realkafka.Options, f proxy.Filter) (b brokerProxies, err error) {
	for i := range brokers {
		port, err := realkafka.FreePort()
		if err != nil {
			return b, err
		}
		p, err := proxy.ListenKafka(fmt.Sprintf("127.0.0.1:%d", port), f)
		if err != nil {
			return b, err
		}
		b = append(b, p)
		brokers[i].Listeners = append(brokers[i].Listeners,
			realkafka.Listener{Name: fmt.Sprintf("PROXY%d", number), Port: port, Advertised: p.Addr()})
	}
	return b, nil
}

// addr returns the addresses of the proxies, separated by commas.
func (b brokerProxies) addr() string {
	var all []string
	for _, p := range b {
		all = append(all, p.Addr())
	}
	return strings.Join(all, ",")
}

// setNetwork sets the state of the network to all brokers.
func (b brokerProxies) setNetwork(w proxy.Network) {
	for _, p := range b {
		p.Set(w)
	}
}

// deliver sets how the answers of all brokers to a kind of request are delivered.
func (b brokerProxies) deliver(to kmsg.Key, how proxy.Delivery) {
	for _, p := range b {
		p.Deliver(to, how)
	}
}

// intercept shows all requests through the proxies to an interceptor, until remove is called.
func (b brokerProxies) intercept(i proxy.Interceptor) (remove func()) {
	var removals []func()
	for _, p := range b {
		removals = append(removals, p.Intercept(i))
	}
	return func() {
		for _, remove := range removals {
			remove()
		}
	}
}

// breakAll breaks all connections through the proxies, once.
func (b brokerProxies) breakAll() {
	for _, p := range b {
		p.Break()
	}
}

func (b brokerProxies) close() {
	for _, p := range b {
		p.Close()
	}
}
