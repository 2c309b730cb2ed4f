package workflow

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A declaration checks the struct of a workflow, and makes what the engine needs of it.
type declaration struct {
	plan.Host
	engine   *runs.Workflow
	settings []setting

	earlier               []earlierCode
	sameSteps             map[int]string // the place of each setting
	isForWeb, showsStatus bool

	taken        []taken // the present start first
	dependencies []int   // the indexes of these fields
}

// A taken is a start or a signal.
type taken struct {
	name   statefun.TypeName
	by     string
	isSent func() bool // nil for the start of earlier code, which needs no sender
}

// An ownField is a type of this package. Bind fills it in the prototype.
type ownField interface {
	bind(d *declaration, declared reflect.StructField)
}

var doneType, statusType, cancelType = reflect.TypeFor[Done](), reflect.TypeFor[Status](), reflect.TypeFor[Cancel]()

func newDeclaration(h plan.Host, settings []setting) *declaration {
	d := &declaration{Host: h, engine: h.Declared().Workflow, settings: settings, sameSteps: map[int]string{}}
	d.engine.Name, d.engine.Cache, d.engine.Version, d.engine.Versions = h.Declared().Name, h.App().Cache(), 1, map[int]*runs.Version{}
	d.engine.Signals, d.engine.Replies = map[statefun.TypeName]*runs.Type{}, map[statefun.TypeName]*runs.Type{}
	d.engine.Keep, d.engine.KeepFailed = 24*time.Hour, 14*24*time.Hour
	return d
}

func (d *declaration) refuse(format string, args ...any) { d.Refuse("", format, args...) }

func (d *declaration) nameOf(field reflect.StructField) string {
	return d.Declared().Type.Name() + "." + field.Name
}

// FindCode implements plan.Declaration.
func (d *declaration) FindCode() {
	for i, s := range d.settings {
		if slices.ContainsFunc(d.settings[:i], func(other setting) bool { return other.name == s.name }) {
			d.Refuse(s.place, "it has workflow.%s twice: remove one", s.name)
		} else {
			s.apply(d, s.place)
		}
	}
	run := d.findVersions()
	for declared, value := range d.Prototype().Fields() {
		if s, is := reflect.New(value.Type()).Interface().(interface{ takes() reflect.Type }); is && !declared.Anonymous {
			d.addSignal(run, d.nameOf(declared), s.takes())
		}
	}
	d.Take(run, "a workflow", cancelType, nil)
	d.Take(run, "a workflow", reflect.TypeFor[Restart](), nil)
	d.Take(run, "a workflow", statusType, statusType)
}

func (d *declaration) addSignal(run reflect.Method, field string, message reflect.Type) {
	t := d.Message(message)
	if i := slices.IndexFunc(d.taken, func(other taken) bool { return other.name == t.Name }); i >= 0 {
		d.refuse("%s and %s both take %s: give each its own type", d.taken[i].by, field, t.Name)
		return
	}
	if d.isFree(field, t) {
		d.engine.Signals[t.Name], d.taken = t, append(d.taken, taken{t.Name, field, d.Take(run, field, message, nil)})
	}
}

// isFree refuses a type that the engine takes for itself.
func (d *declaration) isFree(by string, t *runs.Type) bool {
	isOwn := strings.HasPrefix(string(t.Name), "statefun.workflow/") || t.Name == statefun.AnswerType.Name()
	if isOwn {
		d.refuse("%s cannot take %s, which every workflow handles by itself: declare a struct, which may be empty", by, t.Go)
	}
	return !isOwn
}

// BindFields implements plan.Declaration.
func (d *declaration) BindFields() {
	for declared, value := range d.Prototype().Fields() {
		name := d.nameOf(declared)
		_, isOwn := reflect.New(declared.Type).Interface().(ownField)
		_, isDependency := declared.Tag.Lookup("dependency")
		switch {
		case declared.Anonymous:
			d.refuse("%s is embedded, so it is unclear which of its fields belong to the workflow: give it a name", name)
		case d.IsOwnField(declared.Type):
			d.refuse("%s is a field of a function, which a workflow cannot replay: use workflow.To, Call, Out or Step, or ctx.Sleep", name)
		case !isOwn && holdsOwnField(declared.Type):
			d.refuse("%s holds a step, a signal or an output, which works only as a field of %s itself: declare it there, without *", name, d.Declared().Type.Name())
		case !isOwn && !isDependency && declared.Tag.Get("state") == "-":
			d.BindShared(declared)
		case !isOwn && !isDependency:
			d.refuse("%s cannot be a state, because a workflow has none: use a variable of Run, or tag it `state:\"-\"` if it is a setting", name)
		case !declared.IsExported():
			d.refuse("%s cannot be set: export it", name)
		case isOwn:
			value.Addr().Interface().(ownField).bind(d, declared)
		default:
			d.BindShared(declared)
			d.dependencies = append(d.dependencies, declared.Index[0])
			d.engine.NilAdvice = "if the code uses a dependency, move that to a step, because only steps get dependencies"
		}
	}
}

// holdsOwnField looks where a program may try to group or share its steps.
func holdsOwnField(t reflect.Type) bool {
	isOwn := func(t reflect.Type) bool { return reflect.PointerTo(t).Implements(reflect.TypeFor[ownField]()) }
	if kind := t.Kind(); kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
		t = t.Elem()
	}
	return isOwn(t) || t.Kind() == reflect.Struct && slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return isOwn(f.Type) })
}

// newStruct returns a pointer to a copy of the prototype.
func (d *declaration) newStruct() reflect.Value {
	own := reflect.New(d.Declared().Type)
	own.Elem().Set(d.Prototype())
	return own
}

// Finish implements plan.Declaration.
func (d *declaration) Finish() {
	f := d.Declared()
	for _, t := range d.taken {
		if t.isSent != nil && !t.isSent() && !d.isForWeb {
			d.refuse("nothing sends %s to %s: add an input such as sf.In or workflow.Web(), or a sender's field such as sf.To, "+
				"or sf.From for another program", t.name, t.by)
		}
	}
	for _, version := range slices.Sorted(maps.Keys(d.sameSteps)) {
		if v := d.engine.Versions[version]; v != nil {
			v.SameSteps = true
		} else {
			d.Refuse(d.sameSteps[version], "workflow.SameSteps names the version %d, which has no code", version)
		}
	}
	if min(d.engine.Keep, d.engine.KeepFailed) < time.Second {
		d.refuse("workflow.Keep and workflow.KeepFailed take at least a second: write, for example, 48 * time.Hour")
	}
	if d.isForWeb {
		d.openToWeb()
	}
	if d.showsStatus {
		f.Read = []plan.ReadableState{{Name: wire.StatusState, Value: readStatus}}
	}
	d.engine.HasSchedule = f.Schedule != nil
	f.Code = d.engine.Function()
	invoke := f.Code.Invoke
	f.Code.Invoke = func(ctx *statefun.Context, m statefun.Message) error {
		if !d.App().IsOpen() {
			return fmt.Errorf("%s is called before its application has opened its dependencies", f.Name)
		}
		return invoke(ctx, m)
	}
	f.Load = func(plan.Lookup) (any, error) {
		return nil, fmt.Errorf("%s is a workflow, and has no states: use Status or Result", f.Name)
	}
}

// openToWeb lists the types in the order of Python's web=True. A plain JSON body has the first type, which
// must not be a signal by accident.
func (d *declaration) openToWeb() {
	web := &d.Declared().Web
	if slices.Contains(web.Types, statefun.WebRequestType.Name()) {
		d.refuse("with sf.WebRequest the workflow gets every request as a whole: remove workflow.Web()")
	}
	var records, rest []statefun.TypeName
	for _, t := range d.taken {
		switch v := d.engine.Versions[d.engine.VersionFor(t.name)]; {
		case t.name == statefun.TickType.Name():
		case v != nil && v.Start.Go.Kind() != reflect.Slice && !strings.HasPrefix(string(t.name), "io.statefun.types/"):
			records = append(records, t.name)
		default:
			rest = append(rest, t.name)
		}
	}
	for _, name := range slices.Concat(records, []statefun.TypeName{wire.StatusType}, rest, []statefun.TypeName{wire.ResultType, wire.CancelType}) {
		if !slices.Contains(web.Types, name) {
			web.Types = append(web.Types, name)
		}
	}
}

// readStatus does for the test kit what a worker does for a web client.
func readStatus(lookup plan.Lookup) (any, error) {
	stored := func(name string, t statefun.TypeName) []byte {
		value, _ := lookup(statefun.ValueOf(name, statefun.Bytes(t)))
		return value
	}
	var err error
	status := stored(wire.StatusState, wire.StatusType)
	if end := stored(wire.EndedState, wire.EndedType); status == nil && end != nil {
		status, err = wire.StatusOfEnd(end)
	} else if history := stored(wire.HistoryState, wire.HistoryType); status == nil && history != nil {
		status, err = wire.StatusOfHistory(history)
	}
	if status == nil {
		return nil, err
	}
	return json.RawMessage(status), err
}
