package adminapi

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/version"
)

// OldWorkerTroubles tells of the workers that are too old for a program with the version own. Such a
// worker may ignore keys of the module and parts of commands, and nothing else would show that.
func OldWorkerTroubles(own string, workers ...control.Member) (list []Trouble) {
	for _, m := range workers {
		if version.IsTooOld(m.Version, own) {
			list = append(list, Trouble{
				Kind:   TroubleOldWorker,
				What:   fmt.Sprintf("worker %s is too old for %s, so results and the answers of commands may be wrong", m.Name, own),
				Why:    fmt.Sprintf("its version is %s, and must be %s or later", m.Version, version.Previous),
				Advice: "Stop all workers, and then start them with the new version: see docs/operate/upgrade.md#skip-releases",
			})
		}
	}
	return list
}
