// Package offline keeps tests from downloading. The Makefile sets up each tier first and then runs its tests offline, so that a slow or
// absent registry can fail the set-up but no test. A plain go test still gets what it lacks.
package offline

import (
	"fmt"
	"os"
)

// Variable forbids downloads if it is not empty.
const Variable = "STATEFUN_TEST_OFFLINE"

// Check is called before something that is missing is downloaded. It fails if that is forbidden, and names the set-up of the tier.
func Check(missing, tier string) error {
	if os.Getenv(Variable) == "" {
		return nil
	}
	return fmt.Errorf("%s is not installed, and %s forbids downloads: run make setup-%s", missing, Variable, tier)
}
