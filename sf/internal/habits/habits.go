// Package habits reads the source of an application, and names the mistakes that no running program can see.
//
// Only the test kit and dev use it, because they run beside the source. It reads the package of each
// function's struct, and of its imports only those whose errors it tests. So it needs no go
// command and only milliseconds, but it does not follow a call into another package.
package habits

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
)

// A Finding is a line that is wrong, or that looks so.
type Finding struct {
	Place, Text string
	// IsCertain is set for a statement that cannot have the effect for which it was written.
	IsCertain bool
}

// intended is the comment that keeps a finding from being made, on its line or alone on the line above.
const intended = "//sf:intended"

// String names the place, the mistake and what to do.
func (f Finding) String() string {
	return fmt.Sprintf("%s: %s. If you mean it, end the line with %s", f.Place, f.Text, intended)
}

// known has the findings of each struct, because a test may start thousands of kits.
var known struct {
	sync.Mutex
	findings map[reflect.Type][]Finding
	sources  map[string]*source
}

// Check returns the findings in the handlers and workflows of an application, and in what they call. It
// finds nothing where the source is absent.
func Check(app *plan.App) (all []Finding) {
	known.Lock()
	defer known.Unlock()
	if known.findings == nil {
		known.findings, known.sources = map[reflect.Type][]Finding{}, map[string]*source{}
	}
	for _, f := range app.Functions {
		findings, isKnown := known.findings[f.Type]
		if !isKnown {
			findings = checkType(f.Type)
			known.findings[f.Type] = findings
		}
		for _, finding := range findings {
			if !slices.Contains(all, finding) { // Two functions may share a helper.
				all = append(all, finding)
			}
		}
	}
	return all
}

func checkType(t reflect.Type) []Finding {
	for m := range reflect.PointerTo(t).Methods() {
		code := runtime.FuncForPC(m.Func.Pointer())
		compiled, _ := code.FileLine(code.Entry())
		path, isThere := locate(compiled)
		if !isThere {
			continue
		}
		if known.sources[path] == nil {
			known.sources[path] = readPackageOf(path)
		}
		name, _, _ := strings.Cut(t.Name(), "[")
		return known.sources[path].check(name)
	}
	return nil
}
