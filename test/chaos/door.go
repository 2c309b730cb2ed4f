package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// door is one worker's way to the brokers: a proxy before each of them, in the order of their ids.
type door []*proxy.Proxy

// newDoor starts the proxies of a worker to brokers that are not started yet, and gives each broker the listener that it
// needs for that. With a filter the brokers look like those of another service.
func newDoor(number int, brokers []realkafka.Options, f *proxy.Filter) (d door, err error) {
	for i := range brokers {
		port, err := realkafka.FreePort()
		if err != nil {
			return d, err
		}
		target, listen := fmt.Sprintf("127.0.0.1:%d", port), proxy.Listen
		if f != nil {
			listen = func(target string) (*proxy.Proxy, error) { return proxy.ListenKafka(target, *f) }
		}
		p, err := listen(target)
		if err != nil {
			return d, err
		}
		d = append(d, p)
		brokers[i].Listeners = append(brokers[i].Listeners,
			realkafka.Listener{Name: fmt.Sprintf("DOOR%d", number), Port: port, Advertised: p.Addr()})
	}
	return d, nil
}

// addr is the addresses of all brokers for this worker, with commas.
func (d door) addr() string {
	var all []string
	for _, p := range d {
		all = append(all, p.Addr())
	}
	return strings.Join(all, ",")
}

// setNetwork changes the way to all brokers.
func (d door) setNetwork(w proxy.Network) {
	for _, p := range d {
		p.Set(w)
	}
}

// deliver changes how answers to a kind of request come from all brokers. It needs a door with a filter.
func (d door) deliver(to kmsg.Key, how proxy.Delivery) {
	for _, p := range d {
		p.Deliver(to, how)
	}
}

// breakAll breaks all connections of the worker, once.
func (d door) breakAll() {
	for _, p := range d {
		p.Break()
	}
}

func (d door) close() {
	for _, p := range d {
		p.Close()
	}
}
