package module

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// egress reads io.statefun.kafka.v1/egress.
func (r *reader) egress(o *object) {
	o.require("id")
	e := Egress{ID: o.typename("id"), Properties: o.properties(), Position: o.at}
	e.Address = r.address(o, e.Properties)
	r.applicationOfEgress(o, e.Address)
	e.Semantic, e.TransactionTimeout = r.semantic(o.child("deliverySemantic"))
	e.Format.Key = KeyFormat(o.format("keyFormat", "", egressKeyFormats))
	o.javaFormats()
	o.schemaOf(&e)
	e.OutputTopics = o.outputTopics()
	o.misplaced("topics", "functions name the topic of each record that they send: remove it")
	o.misplaced("topic", "functions name the topic of each record that they send: remove it")
	if e.ID == (protocol.TypeName{}) {
		return
	}
	e.Position = o.where("id")
	r.addressAt[e.Position] = o.where("address")
	r.declareEgress(e)
}

func (o *object) outputTopics() (names []string) {
	for _, n := range o.children("outputTopics") {
		name, ok := n.text()
		if !ok {
			continue
		}
		if err := CheckTopic(name); err != nil {
			n.report(err.Error(), "")
		}
		names = append(names, name)
	}
	return names
}

// OutputTopics returns the topics that the egresses list on the application's own cluster, sorted,
// and each once. Others are added to them.
func (m *Module) OutputTopics(others ...string) []string {
	names := slices.Clone(others)
	for i := range m.Egresses {
		if e := &m.Egresses[i]; e.OtherCluster == nil {
			names = append(names, e.OutputTopics...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// applicationOfEgress reads the key by which a generated module names its application and its
// cluster. A document of the kind application would clash with that of the user.
func (r *reader) applicationOfEgress(o *object, address string) {
	name := o.text("application", "")
	if name == "" {
		return
	}
	if !slices.Contains(r.egressNames, name) {
		r.egressNames = append(r.egressNames, name)
	}
	if r.egressBrokers == nil && !o.isOverridden("address") { // Who overrides the address may mean another cluster.
		r.egressBrokers = brokerList(address)
	}
}

// schemaOf reads how records are written with a schema registry.
func (o *object) schemaOf(e *Egress) {
	if n, ok := o.lookup("valueFormat"); ok {
		text, _ := n.text()
		word, err := formatWord(text, egressValueFormats)
		if err != nil { // versions without a registry had a warning for the key
			o.r.unknown(n.at, n.named(err.Error()), "a record's value is the bytes that the function gives: it writes them as text or JSON itself")
		} else if word == string(ValueRegistry) {
			e.Format.Value = ValueRegistry
		}
	}
	e.Registry = o.text("registry", "")
	e.KeySubject, e.ValueSubject, e.Invalid = defaultKeySubject, defaultValueSubject, InvalidDeadLetter
	if e.Format.Key == KeyRegistry {
		e.KeySubject = Subject(o.text("keySubject", defaultKeySubject))
	} else {
		o.noEffect("keySubject", "keyFormat is not registry")
	}
	if e.Format.Value == ValueRegistry {
		e.ValueSubject, e.ValueMessage = Subject(o.text("valueSubject", defaultValueSubject)), o.text("valueMessage", "")
	} else {
		o.noEffect("valueSubject", "valueFormat is not registry")
		o.noEffect("valueMessage", "valueFormat is not registry")
	}
	if e.Format.UsesRegistry() {
		e.Invalid = o.oneOf("invalidRecordHandling", InvalidDeadLetter, misfitPolicies)
	} else {
		o.noEffect("invalidRecordHandling", "it is for records that are written with a schema registry")
	}
}

// programEgress takes in an egress that a program declares.
func (r *reader) programEgress(e Egress) {
	if !r.named(e.Position, "egress", e.ID) {
		return
	}
	blame := func(key string, err error) { r.blame(e.Position, "egress "+e.ID.String()+": "+key, err) }
	e.Semantic = cmp.Or(e.Semantic, SemanticAtLeastOnce)
	blame("deliverySemantic", checkWord(e.Semantic, semantics))
	blame("transactionTimeout", checkTime(e.TransactionTimeout))
	blame("address", checkAddress(e.Address))
	e.KeySubject, e.ValueSubject = cmp.Or(e.KeySubject, defaultKeySubject), cmp.Or(e.ValueSubject, defaultValueSubject)
	e.Invalid = cmp.Or(e.Invalid, InvalidDeadLetter)
	blame("invalidRecordHandling", checkWord(e.Invalid, misfitPolicies))
	r.declareEgress(e)
}

// programSink keeps the ids of sinks and egresses apart: a message says where it goes by that id alone.
func (r *reader) programSink(s Sink) {
	if !r.named(s.Position, "sink", s.ID) {
		return
	}
	if first, twice := r.declared.sinks[s.ID]; twice {
		r.report(s.Position, fmt.Sprintf("sink %s is declared twice, first at %s", s.ID, first.where()), "give it another id")
		return
	}
	if egress, taken := r.declared.egresses[s.ID]; taken {
		r.report(s.Position, fmt.Sprintf("sink %s has the id of an egress, declared at %s", s.ID, egress.where()), "give it another id")
		return
	}
	r.declared.sinks[s.ID] = s.Position
	r.module.Sinks = append(r.module.Sinks, s)
}

// declareEgress takes in an egress, of a file or of the program.
func (r *reader) declareEgress(e Egress) {
	if r.isNewEgress(e.ID, e.Position) {
		r.module.Egresses = append(r.module.Egresses, e)
	}
}

// isNewEgress notes the id of an egress of any kind, and reports whether it is the first one with it: a message says where it goes by that
// id alone.
func (r *reader) isNewEgress(id protocol.TypeName, at Position) bool {
	first, twice := r.declared.egresses[id]
	if twice {
		r.report(at, fmt.Sprintf("egress %s is declared twice, first at %s", id, first.where()), "give it another id"+r.orOverride())
		return false
	}
	r.declared.egresses[id] = at
	return true
}

// semantic reads deliverySemantic. It is checked as StateFun does although every egress is transactional here.
func (r *reader) semantic(o *object) (string, time.Duration) {
	if o == nil {
		return SemanticAtLeastOnce, 0
	}
	o.require("type")
	semantic := o.folded("type", SemanticAtLeastOnce, semantics)
	if semantic != SemanticExactlyOnce {
		o.unreadTimeouts()
		o.done()
		return semantic, 0
	}
	timeout := o.duration("transactionTimeout", 0)
	n, givenMillis := o.lookup("transactionTimeoutMillis")
	if givenMillis {
		timeout = r.timeoutMillis(o, n, timeout)
	}
	if _, given := o.lookup("transactionTimeout"); !given && !givenMillis {
		r.warn(o.where("type"), o.named("exactly-once without transactionTimeout: StateFun would refuse it"), "")
	}
	o.done()
	return semantic, timeout
}

// unreadTimeouts warns of time-outs that StateFun does not read: it takes any value, also one that is none.
func (o *object) unreadTimeouts() {
	for _, key := range []string{"transactionTimeout", "transactionTimeoutMillis"} {
		o.noEffect(key, "it belongs to type exactly-once")
	}
}

// timeoutMillis reads the deprecated key, a bare number that wins over transactionTimeout.
func (r *reader) timeoutMillis(o *object, n node, otherwise time.Duration) time.Duration {
	const key = "transactionTimeoutMillis"
	text, ok := n.text()
	if !ok {
		return otherwise
	}
	millis, err := parseWhole(text)
	if err != nil || millis < 0 || millis > math.MaxInt64/int64(time.Millisecond) {
		hint := ""
		if _, err := ParseDuration(text); err == nil {
			hint = "write transactionTimeout: " + text
		}
		n.report(fmt.Sprintf("%q is not a number of milliseconds", text), hint)
		return otherwise
	}
	o.noEffect("transactionTimeout", key+" wins")
	return time.Duration(millis) * time.Millisecond
}
