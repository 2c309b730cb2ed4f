package revision

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// atStart is why most settings of the application cannot change.
const atStart = "a worker reads it when it starts: restart the workers one after the other"

// live are the keys of the application document that a worker looks at while it runs.
var live = map[string]bool{
	"commitInterval": true, "standbyReplicas": true, "limits.recordsPerSource": true, "limits.pending": true, "limits.pendingFull": true,
	"limits.transactionBytes": true, "limits.transactionEffects": true, "limits.inFlight": true, "limits.batchBytes": true,
	"timersWait": true, "timersWaitFor": true,
}

// fixed are those for which a restart does not do, or not in the usual way.
var fixed = map[string]string{
	"id":            "the state belongs to the id, and under another one the application begins without state",
	"partitions":    "only statefun-kafka rescale changes it, while the application is stopped",
	"backlogOrder":  "stop the producers, let the backlog drain and stop all workers, then start them with the new module",
	"groupProtocol": "stop all workers of the application first, then start them with the new module",
}

func (c *comparison) application() {
	compare(c.was.settings[application], c.is.settings[application], func(key, before, after string) {
		one := Change{Part: application, Key: key, Before: before, After: after}
		if !live[key] {
			one.Refused = atStart
		}
		if why := fixed[key]; why != "" {
			one.Refused = why
		}
		if key == "partitions" {
			c.openPartitions(&one)
		}
		if strings.HasPrefix(key, "recording.") {
			one.Refused = refusedIf((key == "recording.keep" || key == "recording.size") && before != "" && after != "", ofTheTopic)
		}
		c.add(one)
	})
}

// ofTheTopic is why two settings of a recording cannot change.
const ofTheTopic = "it is a setting of the topic of recorded calls: change retention.ms or retention.bytes there, and restart the workers one after the other"

// openPartitions judges a change between a number of partitions and none: without one the application goes on with those that it has.
func (c *comparison) openPartitions(one *Change) {
	before, after := c.before.Application.Partitions, c.after.Application.Partitions
	switch {
	case after == 0, before == 0 && after == c.partitions:
		one.Refused = ""
	case before == 0 && c.partitions == 0:
		one.Refused, one.Condition = "", fmt.Sprintf("the application has %d partitions", after)
	case before == 0:
		one.Refused = fmt.Sprintf("the application has %d, and %s", c.partitions, one.Refused)
	}
}

// clients compares what the clients of the application's cluster are opened with. It may stand in any ingress or egress, and holds
// for all of them.
func (c *comparison) clients() {
	readsBefore, writesBefore := kafka.ClientProperties(c.before)
	reads, writes := kafka.ClientProperties(c.after)
	seen := map[string]bool{}
	for _, pair := range [][2][]module.Property{{readsBefore, reads}, {writesBefore, writes}} {
		compareProperties(pair[0], pair[1], func(key, before, after string) {
			if !seen[key] { // a login is for both
				c.add(Change{Part: "clients of the application's cluster", Key: key, Before: before, After: after, Refused: atStart})
			}
			seen[key] = true
		})
	}
}

// compareProperties visits the properties that differ, also if the difference is a secret.
func compareProperties(before, after []module.Property, visit func(key, before, after string)) {
	was, is, shown := settings{}, settings{}, map[string]string{}
	for _, p := range before {
		was[p.Key], shown["-"+p.Key] = p.Value, p.Shown()
	}
	for _, p := range after {
		is[p.Key], shown["+"+p.Key] = p.Value, p.Shown()
	}
	compare(was, is, func(key, _, _ string) { visit(key, shown["-"+key], shown["+"+key]) })
}

// came notes parts of a kind that are in one of the modules only, and calls changed for the others.
func (c *comparison) came(kind string, changed func(name string)) {
	for _, name := range c.was.names {
		if _, is := c.is.settings[name]; strings.HasPrefix(name, kind) && !is {
			c.add(Change{Part: name, Before: isRemoved})
		}
	}
	for _, name := range c.is.names {
		if !strings.HasPrefix(name, kind) {
			continue
		}
		if _, was := c.was.settings[name]; was {
			changed(name)
		} else {
			c.add(Change{Part: name, After: isNew})
		}
	}
}

func (c *comparison) endpoints() {
	c.came(endpoint, func(name string) {
		c.keys(name)
		before, after := c.was.endpoints[name], c.is.endpoints[name]
		if before.URLPathTemplate != after.URLPathTemplate && before.Shown() == after.Shown() {
			c.add(Change{Part: name, Key: "urlPathTemplate", Before: before.Shown(), After: after.Shown()})
		}
		if before.Canary != nil && after.Canary != nil {
			was, is := before.CanaryEndpoint(), after.CanaryEndpoint()
			if was.URLPathTemplate != is.URLPathTemplate && was.Shown() == is.Shown() {
				c.add(Change{Part: name, Key: "canary.urlPathTemplate", Before: was.Shown(), After: is.Shown()})
			}
		}
		if before.Generation != after.Generation || !reflect.DeepEqual(before.States, after.States) {
			c.add(Change{Part: name, Key: "states", Before: "of StateFun 2.x", After: "others", Refused: atStart})
		}
	})
}

func (c *comparison) egresses() {
	first := len(c.changes)
	c.came(egress, func(name string) {
		before, after := c.was.egresses[name], c.is.egresses[name]
		elsewhere := before.OtherCluster != nil || after.OtherCluster != nil
		compare(c.was.settings[name], c.is.settings[name], func(key, was, is string) {
			if strings.HasPrefix(key, "properties.") || key == "address" && !elsewhere || strings.HasPrefix(key, "outputTopics") {
				return // See below, and the application's brokers. Only commands use outputTopics.
			}
			c.add(Change{Part: name, Key: key, Before: was, After: is, Refused: refusedIf(elsewhere, otherEgress)})
		})
		compareProperties(before.Properties, after.Properties, func(key, was, is string) {
			if elsewhere || key == "max.request.size" || key == "compression.type" { // the others are those of all clients
				c.add(Change{Part: name, Key: key, Before: was, After: is, Refused: refusedIf(elsewhere, otherEgress)})
			}
		})
	})
	for i := range c.changes[first:] {
		if one := &c.changes[first+i]; one.After == isNew && one.Key == "" {
			one.Refused = refusedIf(c.is.egresses[one.Part].OtherCluster != nil, otherEgress)
		}
	}
}

// otherEgress is why an egress on another cluster cannot change.
const otherEgress = "the connection to another cluster is prepared when a worker starts: restart the workers one after the other"

func refusedIf(is bool, why string) string {
	if is {
		return why
	}
	return ""
}
