package control

import (
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// ActionImport is that of an operator who writes many values together, in the audit.
const ActionImport = "import-states"

// Import is many values that an operator wants to have written together.
type Import struct {
	Values []NewState
	DryRun bool // check everything and change nothing
	Caller string
	From   string // network address of the caller
}

// NewState is one value of an Import. It replaces the one that exists.
type NewState struct {
	Address protocol.Address
	Name    string
	Type    string
	Value   []byte
	Expires time.Time // zero: never
	// Key makes the value an entry of the map Name, whose other entries stay. It is written as
	// mapkey.Show does, and Type is the type of the map.
	Key *string
}

// Imported is what came of an Import.
type Imported struct {
	Committed
	Written int    // values, or those that would be in a dry run
	Left    []Left // the others
}

// Left is a value that was not written.
type Left struct {
	Index int // in Import.Values
	Err   error
}

// FunctionValues is how many values of a function were written.
type FunctionValues struct {
	Function string `json:"function"`
	Values   int    `json:"values"`
}

// imported says what an Import has written.
func (e *AuditEntry) imported() string {
	var functions []string
	for _, f := range e.Functions {
		functions = append(functions, f.Function)
	}
	return ImportDone(e.Values) + " of " + strings.Join(functions, ", ")
}

// ImportDone says that as many states were imported.
func ImportDone(states int) string {
	return "imported " + wording.Count(states, "state", "states")
}
