package module

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// The application's cluster has its topics, its group and its transactions. Which one it is, in this order:
//
//	--brokers                        where it is reached, whatever the module says
//	brokers of the application       its address in the module
//	the address of all ingresses     when they share one
//	the address of an egress         without a Kafka ingress; beside --brokers only if it has the key application
//
// An ingress or egress without an address, or with that of the application's cluster, belongs there; any other address is
// another cluster. Addresses are compared as sets of host:port, without a look at the network.
//
// --brokers that name an address of the module mean that cluster and no other. Brokers that the module names nowhere are
// the application's cluster under the addresses of where the worker runs: they stand in place of its address in the
// module, so that a module can be taken from one place to another.

// SourceName is what the application calls a topic of the ingress in its own state. The ingress' id stands before the name
// of a topic of another cluster, since two clusters may have topics of one name, and before that of a shared topic, since
// each of its ingresses has a position of its own. No topic name has a colon. An address would be a bad name, because it changes with the
// brokers, and so would a cluster id, which is unknown while the cluster is down.
func (in *Ingress) SourceName(topic string) string {
	shared := slices.ContainsFunc(in.Topics, func(t IngressTopic) bool { return t.Shared && t.Topic == topic })
	if in.OtherCluster == nil && !shared {
		return topic
	}
	return in.ID.String() + ":" + topic
}

// HasIngressID tells whether a name that SourceName gave has the ingress' id before it: the consumer group of the application
// knows nothing of such a topic's positions.
func HasIngressID(sourceName string) bool { return strings.Contains(sourceName, ":") }

// brokerList splits a list of bootstrap servers into a set: sorted, each once, host names in lower case.
func brokerList(address string) []string {
	var brokers []string
	for b := range strings.SplitSeq(address, ",") {
		b = strings.ToLower(BrokerAddress(strings.TrimSpace(b)))
		if b != "" {
			brokers = append(brokers, b)
		}
	}
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

func parseBrokers(s string) (string, error) {
	if len(brokerList(s)) == 0 {
		return "", errors.New("names no broker: write host:port")
	}
	return s, nil
}

// clusters settles the application's cluster and which ingresses and egresses are of another one.
func (r *reader) clusters() {
	m := r.module
	given := brokerList(strings.Join(r.opt.Brokers, ","))
	own, differ := brokerList(m.Application.Brokers), ""
	if own == nil {
		own, differ = r.sharedAddress(len(given) > 0)
	}
	named := false // --brokers, by the module
	r.eachAddress(func(address []string) []string {
		named = named || len(given) > 0 && slices.Equal(address, given)
		return nil
	})
	m.Brokers = given
	switch {
	case len(given) == 0:
		m.Brokers = own
	case named || own == nil:
		own = given
	}
	if len(m.Brokers) == 0 && (r.parts || r.withoutKafkaIngress()) && !r.lostIngresses { // of a Kafka ingress in a file the address must be there
		hint := "give " + r.opt.Reader.Name(wording.Cluster) + ", or a module with an address"
		if !r.parts {
			hint = r.giveBrokers()
		}
		r.report(r.whole(), "no Kafka brokers are given", hint)
	}
	r.checkBrokers("", strings.Join(r.opt.Brokers, ","), Position{})
	if r.opt.OneCluster || len(m.Brokers) == 0 {
		return
	}
	r.eachAddress(func(address []string) []string {
		if len(address) == 0 || slices.Equal(address, own) {
			return nil
		}
		return address
	})
	if differ != "" {
		r.report(r.whole(), "the ingresses name several Kafka clusters ("+differ+"): which of them is the application's?", r.giveBrokers())
	}
	r.checkAddresses(len(given) > 0)
}

func (r *reader) giveBrokers() string {
	return "write brokers: host:port in a document of kind " + kindApplication + ", or give " + r.opt.Reader.Name(wording.Brokers)
}

// checkAddresses checks the addresses that are connected to. With --brokers those of the application's cluster are not.
func (r *reader) checkAddresses(given bool) {
	if !given {
		r.checkBrokers("brokers: ", r.module.Application.Brokers, r.module.Application.Position)
	}
	for _, in := range r.module.Ingresses {
		if in.OtherCluster != nil || !given {
			r.checkBrokers("address: ", in.Address, in.Position)
		}
	}
	for _, e := range r.module.Egresses {
		if e.OtherCluster != nil || !given {
			r.checkBrokers("address: ", e.Address, e.Position)
		}
	}
}

// checkBrokers checks a list of addresses, of the part that is declared at a position.
func (r *reader) checkBrokers(key, list string, at Position) {
	for address := range strings.SplitSeq(list, ",") {
		address = strings.TrimSpace(address)
		if address == "" {
			continue
		}
		if err := CheckBroker(address); err != nil {
			r.report(cmp.Or(r.addressAt[at], at), key+err.Error(), "")
		}
	}
}

// eachAddress visits the addresses of all ingresses and egresses, and notes what visit returns as another cluster.
func (r *reader) eachAddress(visit func(address []string) (otherCluster []string)) {
	for i := range r.module.Ingresses {
		in := &r.module.Ingresses[i]
		in.OtherCluster = visit(brokerList(in.Address))
	}
	for i := range r.module.Egresses {
		e := &r.module.Egresses[i]
		e.OtherCluster = visit(brokerList(e.Address))
	}
}

// sharedAddress is the address of all ingresses, or of all egresses when no ingress has one. Of ingresses that differ it is
// the first one, with where they differ; nil when the brokers are given, which are the application's then.
func (r *reader) sharedAddress(given bool) (shared []string, differ string) {
	var first Position
	for _, in := range r.module.Ingresses {
		address := brokerList(in.Address)
		switch {
		case len(address) == 0:
		case shared == nil:
			shared, first = address, in.Position
		case !slices.Equal(shared, address) && differ == "":
			differ = fmt.Sprintf("%s of %s, %s of %s", strings.Join(shared, ","), first.where(), strings.Join(address, ","), in.where())
		}
	}
	if differ != "" && given {
		return nil, ""
	}
	if shared == nil && given {
		return r.egressBrokers, ""
	}
	for i := 0; shared == nil && i < len(r.module.Egresses); i++ {
		shared = brokerList(r.module.Egresses[i].Address)
	}
	return shared, differ
}

// Notes are facts that whoever runs the module should know, though nothing is wrong: how the application got its id, and what
// is on other clusters.
func (m *Module) Notes() (notes []Problem) {
	notes = slices.Clone(m.notes)
	for _, in := range m.Ingresses {
		if in.OtherCluster != nil {
			notes = append(notes, Problem{Position: in.Position,
				Message: fmt.Sprintf("ingress %s is read from another cluster, %s: "+
					"its position is kept in the application's state, not in the offsets of a consumer group",
					in.ID, strings.Join(in.OtherCluster, ","))})
		}
	}
	for _, e := range m.Egresses {
		if e.OtherCluster != nil {
			notes = append(notes, Problem{Position: e.Position,
				Message: fmt.Sprintf("egress %s writes to another cluster, %s: "+
					"at least once, after the commit; copies of a record have the same header statefun-outbox-id",
					e.ID, strings.Join(e.OtherCluster, ","))})
		}
	}
	for i := range notes {
		notes[i].Message = m.Hide(notes[i].Message)
	}
	SortProblems(notes)
	return notes
}
