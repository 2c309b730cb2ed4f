package worker

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// expectFeatures prepares the tasks for what a module requires. After a restart, timers can be due
// before any answer has shown that the functions forget addresses.
func (w *Worker) expectFeatures(m *module.Module) {
	if slices.Contains(m.Requires, protocol.FeatureForget) {
		w.states.ExpectForgetting()
	}
}
