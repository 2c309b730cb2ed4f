package realkafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
)

// Cluster is several brokers, each a voter of the controllers' quorum too, or with one controller in a process of its own. Where there are
// three or more, every topic is created with three copies of which two must be in sync, the internal ones too. Its brokers fail one by
// one, through their own methods.
type Cluster struct {
	brokers    []*Broker
	controller *Broker // nil if the brokers are the controllers
}

// StartCluster runs a broker for each of the options, with the node ids 1, 2, …, and returns once each of them is
// registered. More than half of them must run for the cluster to have a controller.
func StartCluster(ctx context.Context, nodes ...Options) (*Cluster, error) {
	return startCluster(ctx, nil, nodes)
}

// Controller describes a controller in a process of its own.
type Controller struct {
	// Dir is as in Options. The version, the features and the properties are those of the first broker.
	Dir string
	// Port is where the controller listens on 127.0.0.1, and Advertised is the address at which the brokers reach it: that of a proxy.
	Port       int
	Advertised string
}

// controllerID is the node id of a controller that is no broker.
const controllerID = 100

// StartWithController is StartCluster with one controller that is no broker. Any number of the brokers may be away, and a broker can be cut
// off from the controller alone.
func StartWithController(ctx context.Context, controller Controller, nodes ...Options) (*Cluster, error) {
	return startCluster(ctx, &controller, nodes)
}

func startCluster(ctx context.Context, controller *Controller, nodes []Options) (_ *Cluster, err error) {
	c := &Cluster{}
	defer func() {
		for _, b := range c.nodes() {
			b.keepLog(&err)
		}
	}()
	for i, o := range nodes {
		if o.Version == "" {
			o.Version = Version4
		}
		jars, err := installed(ctx, o.Version)
		if err != nil {
			return nil, err
		}
		b, err := prepare(o, jars, int32(i+1))
		if err != nil {
			return nil, err
		}
		c.brokers = append(c.brokers, b)
	}
	if controller != nil {
		first := c.brokers[0]
		o := Options{Version: first.Version(), Dir: controller.Dir, Features: first.options.Features, Properties: first.options.Properties}
		if c.controller, err = prepare(o, first.install, controllerID); err != nil {
			return nil, err
		}
		c.controller.quorum = controller.Port
	}
	for _, b := range c.nodes() {
		b.peers, b.controller = c.brokers, controller
	}
	if err := c.each(func(b *Broker) error { return b.format(ctx) }); err != nil {
		return nil, err
	}
	over, err := turn(ctx)
	if err != nil {
		return nil, err
	}
	defer over()
	// None answers before half of them are there.
	return c, c.each(func(b *Broker) error { return b.begin(ctx) })
}

// nodes are all processes of the cluster.
func (c *Cluster) nodes() []*Broker {
	if c.controller == nil {
		return c.brokers
	}
	return append([]*Broker{c.controller}, c.brokers...)
}

// Controller is the process of StartWithController, or nil. It takes no clients, so its Restart does not wait for it to answer.
func (c *Cluster) Controller() *Broker { return c.controller }

// each does something with all nodes at once.
func (c *Cluster) each(do func(*Broker) error) error {
	errs := make([]error, len(c.nodes()))
	var all sync.WaitGroup
	for i, b := range c.nodes() {
		all.Go(func() {
			if err := do(b); err != nil {
				errs[i] = fmt.Errorf("broker %d: %w", b.id, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// Brokers are the cluster's brokers in the order of their node ids.
func (c *Cluster) Brokers() []*Broker { return c.brokers }

// Broker is the broker with a node id, or nil.
func (c *Cluster) Broker(id int32) *Broker {
	if id < 1 || int(id) > len(c.brokers) {
		return nil
	}
	return c.brokers[id-1]
}

// Addr is the addresses of all brokers for clients, with commas.
func (c *Cluster) Addr() string {
	var all []string
	for _, b := range c.brokers {
		all = append(all, b.Addr())
	}
	return strings.Join(all, ",")
}

// Stop ends all brokers at once, by force when the clean way takes too long. Folders that StartCluster made are removed.
func (c *Cluster) Stop() error { return c.each((*Broker).Stop) }

// Kill ends all brokers at once (SIGKILL); their folders stay.
func (c *Cluster) Kill() error { return c.each((*Broker).Kill) }
