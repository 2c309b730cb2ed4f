package module

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// programIngress takes in an ingress that a program declares.
func (r *reader) programIngress(in Ingress) {
	if !r.named(in.Position, "ingress", in.ID) {
		return
	}
	part := "ingress " + in.ID.String()
	r.blame(in.Position, part+": address", checkAddress(in.Address))
	in.AutoOffsetReset = cmp.Or(in.AutoOffsetReset, "latest")
	r.blame(in.Position, part+": autoOffsetResetPosition", checkWord(in.AutoOffsetReset, offsetResets))
	in.Startup.Kind = cmp.Or(in.Startup.Kind, StartLatest)
	r.blame(in.Position, part+": startupPosition", r.checkStartup(in.Startup))
	if len(in.Topics) == 0 {
		r.blame(in.Position, part, errors.New("reads no topic: name at least one"))
	}
	in.Topics = slices.Clone(in.Topics) // own ones get their name
	for i := range in.Topics {
		r.programTopic(&in, &in.Topics[i])
	}
	r.declareIngress(in)
}

func (r *reader) checkStartup(s Startup) error {
	switch s.Kind {
	case StartGroupOffsets, StartEarliest, StartLatest:
		return nil
	case StartSpecificOffsets:
		if len(s.Offsets) == 0 {
			return errors.New("specific-offsets needs offsets, and none is given")
		}
		for tp, offset := range s.Offsets {
			if offset < 0 {
				return fmt.Errorf("offsets: %d is not an offset of %s", offset, tp)
			}
		}
		return nil
	case StartDate:
		if s.Date.IsZero() || s.Date.After(r.opt.Now()) {
			return fmt.Errorf("date: %v lies in the future or is no date", s.Date)
		}
		return nil
	}
	return checkWord(string(s.Kind), startupKinds)
}

func (r *reader) programTopic(in *Ingress, t *IngressTopic) {
	part := "ingress " + in.ID.String()
	blame := func(err error) { r.blame(t.Position, part, err) }
	if t.Topic != "" || !t.Own { // the application's id names an own topic later
		blame(checkIngressTopic(t.Topic))
	}
	if t.Own { // what was appended before the first start counts
		in.Startup, in.AutoOffsetReset = Startup{Kind: StartEarliest}, "earliest"
	}
	if t.Own && in.Address != "" {
		blame(fmt.Errorf("is filled by the program and has the address %s: such a topic lies on the application's cluster", in.Address))
	}
	r.blame(t.Position, part+": invalidRecordHandling", checkWord(t.Invalid.Type, invalidPolicies))
	if t.Format.Key != "" {
		r.blame(t.Position, part+": keyFormat", checkWord(string(t.Format.Key), ingressKeyFormats))
	}
	if t.Format.Value != "" {
		r.blame(t.Position, part+": valueFormat", checkWord(string(t.Format.Value), valueFormats))
	}
	programValueType(r, part, t)
	t.Tombstones = cmp.Or(t.Tombstones, TombstonesInvalid)
	r.blame(t.Position, part+": tombstones", checkWord(t.Tombstones, tombstoneWords))
	for _, fn := range t.Targets {
		r.named(t.Position, part+": target", fn)
	}
	for _, fn := range t.Reaches {
		r.named(t.Position, part+": reaches", fn)
	}
	for _, w := range t.Ways {
		for _, fn := range append([]TypeName{w.From}, w.To...) {
			r.named(t.Position, part+": ways", fn)
		}
	}
	if t.Startup.Kind != "" {
		r.blame(t.Position, part+": startupPosition", r.checkStartup(t.Startup))
	}
	switch {
	case in.Routed && len(t.Targets)+len(t.Routes) > 0:
		blame(fmt.Errorf("topic %s has targets, and the program routes its records too: remove one of the two", t.Topic))
	case in.Routed || len(t.Routes) > 0:
	case len(t.Targets) == 0:
		r.warn(t.Position, fmt.Sprintf("topic %s has no targets: its records are read and dropped", t.Topic), "")
	case slices.Contains(t.ValueTypes(), ""):
		blame(fmt.Errorf("topic %s has targets and no type of its values", t.Topic))
	}
}

// programValueType is checkValueType for a topic of a program.
func programValueType(r *reader, part string, t *IngressTopic) {
	const wayOut = "use statefun.Text or statefun.JSON when the producers send that; " +
		"when they use the types of an SDK, override the ingress with valueFormat: protobuf in a file of Options.Modules"
	format := t.Format.Value
	if t.Own { // The program encodes these values itself.
		format = ValueProtobuf
	}
	for _, valueType := range t.ValueTypes() {
		if message, hint := valueTypeWarning(valueType, format, wayOut); message != "" {
			r.warn(t.Position, part+": "+message, hint)
		}
	}
}

// nameOwnTopics names the topics that the program itself produces to. They lie on the application's cluster, where the
// worker creates them and deletes from them.
func (r *reader) nameOwnTopics() {
	for i := range r.module.Ingresses {
		in := &r.module.Ingresses[i]
		for j := range in.Topics {
			t := &in.Topics[j]
			if !t.Own {
				continue
			}
			name := OwnTopic(r.module.Application.ID, in.ID)
			wrong := CheckTopic(name)
			if CheckApplicationID(r.module.Application.ID) != nil {
				wrong = nil // its problem is noted
			}
			switch {
			case wrong != nil:
				r.report(t.Position, fmt.Sprintf("ingress %s cannot have a topic of its own: %v", in.ID, wrong), "give it another name")
			case t.Topic != "" && t.Topic != name:
				r.report(t.Position, fmt.Sprintf("ingress %s is filled by the program in topic %s, which has to be %s", in.ID, t.Topic, name),
					"do not give the topic a name")
			}
			t.Topic = name
		}
	}
}
