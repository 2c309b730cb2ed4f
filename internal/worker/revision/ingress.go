package revision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	otherCluster = "the connection to another cluster is prepared when a worker starts: restart the workers one after the other"
	moved        = "its positions belong to the cluster that it was on: restart the workers one after the other, and it begins by its startupPosition"
	sharedTopic  = "several ingresses read the topic, and each has a position of its own: restart the workers one after the other"
	emptyTable   = "%s would lack the rows of this table that were read before: stop the workers, " +
		"reset the group's offsets of this topic to the earliest, and start one with --accept-offset-reset"

	otherIDs = "records may get other ids, which begin with empty state; states, timers and waiting messages stay with the old ids"

	toBatches   = "its addresses become partitions; records that wait at its old ids may come behind newer ones, and it takes no other messages or timers"
	fromBatches = "its addresses become the ids of the records; records that wait already keep their partition as their id"
)

func (c *comparison) ingresses() {
	first := len(c.changes)
	c.came(ingress, c.ingress)
	for i := range c.changes[first:] {
		one := &c.changes[first+i]
		one.Refused = cmp.Or(c.refuse(one), one.Refused)
	}
	c.firstReaders()
}

// ingress compares an ingress, or a topic of one.
func (c *comparison) ingress(part string) {
	before, after := c.was.ingressOf(part), c.is.ingressOf(part)
	first := len(c.changes)
	compare(c.was.settings[part], c.is.settings[part], func(key, was, is string) {
		if !strings.HasPrefix(key, "properties.") && (key != "address" || !slices.Equal(before.OtherCluster, after.OtherCluster)) {
			c.add(Change{Part: part, Key: key, Before: was, After: is})
		}
	})
	if _, topic, ofTopic := strings.Cut(part, ofIngress); ofTopic {
		if was, is := routesOf(before, topic), routesOf(after, topic); was != is {
			c.add(Change{Part: part, Key: "target", Before: was, After: is})
		}
		warnOfIDs(c.changes[first:], c.is.settings[part])
		warnOfBatches(c.changes[first:], topicOf(before, topic), topicOf(after, topic))
		if after.StartupOf(topic).Kind == module.StartEarliest {
			refuseEmptyTable(c.changes[first:], topicOf(before, topic), topicOf(after, topic))
		}
		return
	}
	if after.OtherCluster != nil { // the others are those of all clients
		compareProperties(before.Properties, after.Properties, func(key, was, is string) {
			c.add(Change{Part: part, Key: key, Before: was, After: is})
		})
	}
}

// warnOfIDs marks the last of a topic's changes that decide the ids of its records.
func warnOfIDs(changes []Change, is settings) {
	for i, one := range slices.Backward(changes) {
		if strings.HasPrefix(one.Key, "id.") || one.Key == "keyFormat" && is["id.field"] == "" && is["id.header"] == "" {
			changes[i].Warning = otherIDs
			return
		}
	}
}

// warnOfBatches marks the changes by which a target begins or ends to take batches.
func warnOfBatches(changes []Change, before, after *module.IngressTopic) {
	for _, fn := range after.Targets {
		_, was := before.Batches[fn]
		_, is := after.Batches[fn]
		i := slices.IndexFunc(changes, func(one Change) bool { return one.Key == "batches."+fn.String()+".size" })
		switch {
		case was == is, i < 0, !slices.Contains(before.Targets, fn):
		case is:
			changes[i].Warning = toBatches
		default:
			changes[i].Warning = fromBatches
		}
	}
}

// refuseEmptyTable refuses the change that gives a table another function. A topic has one position for
// all its targets, so that function would get only the rows that are written from now on.
func refuseEmptyTable(changes []Change, before, after *module.IngressTopic) {
	var added []string
	for _, fn := range after.Targets {
		if !slices.Contains(before.Targets, fn) {
			added = append(added, fn.String())
		}
	}
	i := slices.IndexFunc(changes, func(one Change) bool { return strings.HasPrefix(one.Key, "targets") })
	if after.First && len(added) > 0 && i >= 0 {
		changes[i].Refused = fmt.Sprintf(emptyTable, strings.Join(added, " and "))
	}
}

// topicOf returns a topic of an ingress, or an empty one.
func topicOf(in *module.Ingress, name string) *module.IngressTopic {
	for i := range in.Topics {
		if in.Topics[i].Topic == name {
			return &in.Topics[i]
		}
	}
	return &module.IngressTopic{}
}

// ingressOf is the ingress that a part is, or is a topic of; nil: the module has none.
func (p *parts) ingressOf(part string) *module.Ingress {
	name, _, _ := strings.Cut(part, ofIngress)
	return p.ingresses[name]
}

// refuse says why a change of an ingress has to wait for a restart.
func (c *comparison) refuse(one *Change) string {
	before, after := c.was.ingressOf(one.Part), c.is.ingressOf(one.Part)
	_, topic, ofTopic := strings.Cut(one.Part, ofIngress)
	switch {
	case before != nil && after != nil && !slices.Equal(before.OtherCluster, after.OtherCluster):
		return moved
	case before != nil && before.OtherCluster != nil, after != nil && after.OtherCluster != nil:
		return otherCluster
	case ofTopic && one.Key == "" && (len(c.was.readers[topic]) > 1 || len(c.is.readers[topic]) > 1):
		return sharedTopic
	}
	return ""
}

// firstReaders finds topics that another ingress reads, or reads first: it takes over the position of the one before.
func (c *comparison) firstReaders() {
	for i := range c.after.Ingresses {
		in := &c.after.Ingresses[i]
		for _, t := range in.Topics {
			was, is := c.was.readers[t.Topic], c.is.readers[t.Topic]
			if len(was) > 0 && len(is) > 0 && was[0] != is[0] && is[0] == in.ID.String() {
				c.add(Change{Part: "topic " + t.Topic, Key: "first ingress", Before: was[0], After: is[0], Refused: sharedTopic})
			}
		}
	}
}

// routesOf are the targets that routers of StateFun 2.x give to the records of a topic.
func routesOf(in *module.Ingress, topic string) string {
	var all []string
	for i := range in.Topics {
		for j := range in.Topics[i].Routes {
			r := &in.Topics[i].Routes[j]
			if in.Topics[i].Topic == topic {
				all = append(all, routeText(r.Namespace)+"/"+routeText(r.Name)+"/"+routeText(r.ID))
			}
		}
	}
	return strings.Join(all, ", ")
}

func routeText(parts []module.RoutePart) string {
	var text strings.Builder
	for _, piece := range parts {
		text.WriteString(piece.Text)
		for _, step := range piece.Path {
			fmt.Fprintf(&text, "{%s[%d]}", step.Field.Name(), step.Index)
		}
	}
	return text.String()
}
