package debian

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// Environment has the variables that lead a client on libpq to this server. PGHOSTADDR is among
// them, because an inherited one would take precedence over PGHOST.
func (p *Postgres) Environment() []string {
	return []string{"PGHOST=127.0.0.1", "PGHOSTADDR=127.0.0.1", fmt.Sprint("PGPORT=", p.Port), "PGUSER=postgres", "PGDATABASE=postgres"}
}

// Process is the server's main process since its last start.
func (p *Postgres) Process() *process.Process { return p.server }
