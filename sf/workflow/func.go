package workflow

import (
	"fmt"
	"runtime"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
)

// Func declares a workflow, as [sf.Func] declares a function. Its runs are stored under the name, so the
// name must never change. The prototype has the functions of the steps, and the settings.
//
// The inputs are [sf.In], [sf.Web], [sf.From] and [sf.Cron], for the start, the signals and [Cancel], and
// those of this package. A web client that sends the start gets the result, or status 422 with the reason
// of the failure. Each tick of an sf.Cron starts a run whose id is its time, such as 2027-01-01T01:30:00Z.
//
// No [sf.Middleware] runs around a workflow or its steps.
func Func[S any](name string, prototype S, inputs ...sf.Input) sf.Part {
	var ofSF []sf.Input
	var settings []setting
	for _, in := range inputs {
		if s, is := in.(setting); is {
			settings = append(settings, s)
		} else {
			ofSF = append(ofSF, in)
		}
	}
	declare := func(h plan.Host) plan.Declaration { return newDeclaration(h, settings) }
	return sf.WorkflowPart(name, callersPlace(2), prototype, ofSF, declare)
}

func callersPlace(skip int) string {
	_, file, line, _ := runtime.Caller(skip)
	return fmt.Sprintf("%s:%d", file, line)
}

// A setting is an input that Func takes for itself. The Input in it is what sf.Func makes of it.
type setting struct {
	sf.Input
	name, place string
	apply       func(d *declaration, place string)
}

func newSetting(name string, apply func(d *declaration, place string)) sf.Input {
	return setting{sf.RefusedInput("workflow." + name + " is only for workflow.Func"), name, callersPlace(3), apply}
}

// Web lets web clients send all that the workflow takes: its start, its signals and [Cancel]. They can also
// ask for the status and the result of a run. To open only some of these, use [sf.Web].
func Web() sf.Input { return newSetting("Web()", func(d *declaration, _ string) { d.isForWeb = true }) }

// ReadStatus lets web clients read the [Status] of a run with GET, and wait for its next change.
func ReadStatus() sf.Input {
	return newSetting("ReadStatus()", func(d *declaration, _ string) { d.showsStatus = true })
}

// Version gives the code of Run a number. The default is 1.
//
// A run ends on the version that began it. So if you change which steps a workflow takes, or their values
// or durations, raise the number, and keep the old code with [Earlier]. That also goes for the helpers,
// constants and settings that the code uses. A new field of a struct is no change while it is zero. A run
// that does not fit its code waits, and loses nothing.
func Version(number int) sf.Input {
	return newSetting("Version", func(d *declaration, place string) {
		d.engine.Version = number
		if number < 1 {
			d.Refuse(place, "the version %d is below 1", number)
		}
	})
}

// Earlier keeps the code of another version for the runs that it has begun. Run is a method like Run, as in
// Earlier(1, (*Order).run1). It may take another start, which then still begins runs on this code.
//
// To roll back, make the old code Run again with its old number, and keep the newer code here.
func Earlier(version int, run any) sf.Input {
	return newSetting(fmt.Sprintf("Earlier(%d, …)", version), func(d *declaration, place string) {
		d.earlier = append(d.earlier, earlierCode{version, run, place})
	})
}

// SameSteps lets the runs of a version go on although their steps now get other values or durations. So a
// refund can differ from its charge. A step whose value has changed gets no further attempt, because its
// key must not stand for two requests.
func SameSteps(version int) sf.Input {
	return newSetting(fmt.Sprintf("SameSteps(%d)", version), func(d *declaration, place string) { d.sameSteps[version] = place })
}

// Keep says how long the result of a run is kept, and a signal that waits for its start. The default is a
// day. After that time, the start of a run that is done begins a new run.
func Keep(d time.Duration) sf.Input {
	return newSetting("Keep", func(in *declaration, _ string) { in.engine.Keep = d })
}

// DropUntaken drops a signal or a start that no run takes, which otherwise becomes a dead letter. It is for
// a workflow that gets surplus signals on purpose.
func DropUntaken() sf.Input {
	return newSetting("DropUntaken()", func(d *declaration, _ string) { d.engine.DropsUntaken = true })
}

// KeepFailed says how long a failed or cancelled run is kept with its steps, so that an operator can retry
// it. The default is 14 days.
func KeepFailed(d time.Duration) sf.Input {
	return newSetting("KeepFailed", func(in *declaration, _ string) { in.engine.KeepFailed = d })
}
