package workflow

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file declares the step of a field. The defaults and the limits are Python's.

var stepName = regexp.MustCompile(`^[\w.-]{1,100}$`)

const longestTime = 365 * 24 * time.Hour

// bindStep gets no type out for an Action.
func (d *declaration) bindStep(field *stepField, declared reflect.StructField, in, out reflect.Type) {
	d.CheckTags(declared, "step")
	name, tag, app := d.nameOf(declared), d.Tag(declared, "step"), d.App()
	s := d.readStepTag(name, tag)
	s.In = d.Value(in, plan.StepInput)
	if out != nil {
		s.Out = d.Value(out, plan.StepResult)
		s.Out.Name = wire.BareType
	}
	i := slices.IndexFunc(app.Steps, func(other *plan.Step) bool { return other.Name == s.Name })
	switch f := field.function; {
	case f == nil:
		d.refuse("%s has no function: give it one in the value that workflow.Func gets, with workflow.Do or workflow.Act", name)
	case f.receiver != nil && f.receiver != d.Declared().Type:
		d.refuse("%s has a method of %s: give it one of %s, or use workflow.Do", name, f.receiver, d.Declared().Type)
	case tag == "": // It has been reported.
	case !stepName.MatchString(s.Name):
		d.refuse("%q is no name for the step %s: use up to 100 letters, digits, dots, underscores and dashes", s.Name, name)
	case slices.ContainsFunc(app.Services, func(service plan.Service) bool { return service.ID == statefun.TypeName(s.Egress()) }):
		d.refuse("the step %s and a service are both the egress %s: give one of them another name", name, s.Egress())
	case i < 0:
		s.Do, s.IsMethod = d.caller(f), f.receiver != nil
		app.Steps = append(app.Steps, &plan.Step{Step: s, Field: name, Tag: tag, Function: f})
	case app.Steps[i].Function != f || app.Steps[i].Tag != tag:
		d.refuse("%s and %s are both the step %q: give each its own name, or both the same tag and the same value of workflow.Do",
			app.Steps[i].Field, name, s.Name)
	default:
		s = app.Steps[i].Step
	}
	field.use, d.engine.Steps = runs.StepUse{Owner: d.engine, Step: s}, append(d.engine.Steps, s)
}

// caller gives each attempt its own copy of the struct, because attempts run at once.
func (d *declaration) caller(f *stepFunction) func(context.Context, reflect.Value) (reflect.Value, error) {
	return func(ctx context.Context, in reflect.Value) (reflect.Value, error) {
		if !d.App().IsOpen() {
			return reflect.Value{}, &statefun.BusyError{Err: fmt.Errorf("%s has not opened its dependencies", d.App().Name)}
		}
		if f.receiver == nil {
			return f.call(ctx, nil, in)
		}
		own := d.newStruct()
		out, err := f.call(ctx, own.Interface(), in)
		if field := d.ChangedField(own.Elem(), d.Prototype()); field != "" && err == nil {
			err = runs.Unstored("the step has changed " + field + " in its own copy of the struct, which Run never sees: return the value from a workflow.Step")
		}
		return out, err
	}
}

func (d *declaration) readStepTag(field, tag string) *runs.Step {
	options := strings.Split(tag, ",")
	s := &runs.Step{
		Step:     steps.Step{Namespace: d.App().Name, Name: options[0], Timeout: 10 * time.Minute, Concurrent: 100, Losses: 5},
		Attempts: math.MaxInt, Pause: time.Second,
	}
	numbers := map[string]*int{"attempts": &s.Attempts, "concurrent": &s.Concurrent, "losses": &s.Losses}
	times := map[string]*time.Duration{"timeout": &s.Timeout, "pause": &s.Pause, "longestPause": &s.LongestPause}
	for _, option := range options[1:] {
		key, value, _ := strings.Cut(option, "=")
		number, _ := strconv.Atoi(value)
		switch duration, isDuration := d.ParseDuration(value); {
		case option == "cancellable":
			s.Cancellable = true
		case numbers[key] != nil && number > 0:
			*numbers[key] = number
		case times[key] != nil && isDuration && duration > 0 && duration <= longestTime && duration%time.Millisecond == 0:
			*times[key] = duration
		default:
			d.refuse("%s has the option %q: write attempts=3, concurrent=100, losses=5, cancellable, "+
				"or timeout=10m, pause=1s, longestPause=1m with whole milliseconds up to 365d", field, option)
			continue
		}
		delete(numbers, key) // A second one is refused.
		delete(times, key)
	}
	s.LongestPause = cmp.Or(s.LongestPause, max(s.Pause, time.Minute))
	if s.LongestPause < s.Pause {
		d.refuse("%s has a longestPause below its pause: lower pause, or raise longestPause", field)
	}
	if s.Losses < 2 {
		d.refuse("%s has losses=1: give 2 or more, or each killed server would cost an attempt", field)
	}
	return s
}
