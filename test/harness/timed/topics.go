package timed

import (
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// The ends of the names of the topics.
const (
	Orders    = "orders"    // co-partitioned with the application
	Payments  = "payments"  // co-partitioned too
	Narrow    = "narrow"    // has fewer partitions, so its records cross partitions and workers
	Scattered = "scattered" // looks co-partitioned, but its producer ignores the keys
	Results   = "results"   // the egress, with one partition
)

const narrowPartitions = 2

// application is a function, with the topic of each record of one of its cases.
type application struct {
	function statefun.TypeName
	topics   []string
	windows  bool // its cases share a few addresses, and are due at the ends of tumbling windows
}

// The functions that do more than the others.
const (
	cancelling statefun.TypeName = Namespace + "/deadline-cancelling" // ends a case as soon as it is paid, and cancels the timer
	relayed    statefun.TypeName = Namespace + "/deadline-relayed"    // gets its payments from till, which the module cannot know
	till       statefun.TypeName = Namespace + "/till"
)

var applications = []application{
	{function: Namespace + "/deadline", topics: []string{Orders, Payments}},
	{function: Namespace + "/deadline-narrow", topics: []string{Orders, Narrow}},
	{function: Namespace + "/deadline-scattered", topics: []string{Orders, Scattered}},
	{function: Namespace + "/window", topics: []string{Narrow, Payments, Narrow}, windows: true},
	{function: cancelling, topics: []string{Orders, Narrow}},
	{function: relayed, topics: []string{Orders, Payments}},
}

// reader returns the function that reads the application's records from a topic.
func (a application) reader(topic string) statefun.TypeName {
	if a.function == relayed && topic == Payments {
		return till
	}
	return a.function
}

// Ingresses are the topics that the functions read.
var Ingresses = []string{Orders, Payments, Narrow, Scattered}

// Targets returns the functions that read one of Ingresses.
func Targets(topic string) (functions []statefun.TypeName) {
	for _, a := range applications {
		if slices.Contains(a.topics, topic) {
			functions = append(functions, a.reader(topic))
		}
	}
	return functions
}

// Topics returns the number of partitions of each topic, for an application with so many partitions.
func Topics(prefix string, partitions int32) map[string]int32 {
	return map[string]int32{
		prefix + Orders: partitions, prefix + Payments: partitions, prefix + Narrow: narrowPartitions, prefix + Scattered: partitions, prefix + Results: 1,
	}
}

// ModuleTopics returns the entries for the list of topics of an ingress in a module.
func ModuleTopics(prefix string) (text string) {
	for _, topic := range Ingresses {
		text += fmt.Sprintf("    - topic: %s\n      valueType: %s\n      targets:\n", prefix+topic, Events.Name())
		for _, function := range Targets(topic) {
			text += fmt.Sprintf("        - %s\n", function)
		}
	}
	return text
}

// ModuleSettings returns lines for the application's document.
func (c *Checker) ModuleSettings() string {
	if c.WholeApplication {
		return "  timersWaitFor: application\n"
	}
	return ""
}
