package embedded

import (
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// InMemory gives an application the network in memory, which a test on the virtual clock needs.
func InMemory(a *App) *App {
	a.network = network{dial: memnet.Dial, listen: memnet.Listen, clientOptions: virtual.ClientOptions()}
	return a
}
