package module

import (
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/cron"
)

// A Schedule sends a function a message, a tick, at each time of a cron expression.
type Schedule struct {
	ID TypeName
	// Cron is the expression, and Zone the name of the time zone that it is meant in.
	Cron, Zone string
	Function   TypeName
	// To is the id of the address that gets the ticks. ToTime in it stands for the time of the tick. Default: the name in ID.
	To string
	// Missed is MissedLast, MissedAll or MissedNone.
	Missed string
	// Paused sends no ticks.
	Paused bool
	Position
}

// Which of the times that passed during an outage get a tick afterwards.
const (
	MissedLast = "last"
	MissedAll  = "all"
	MissedNone = "none"
)

// ToTime is the placeholder in Schedule.To.
const ToTime = "{time}"

// mostSchedules bounds the work of a worker, which looks at its schedules every second.
const mostSchedules = 1_000

// schedule reads statefun-kafka.v1/schedule.
func (r *reader) schedule(o *object) {
	o.need("id", "id: shop/nightly")
	o.need("cron", `cron: "30 2 * * *"`)
	o.need("function", "function: shop/report")
	s := Schedule{ID: o.typename("id"), Position: o.where("id"), Zone: o.zone("zone")}
	s.Cron = o.cron("cron")
	s.Function = TypeName(read(o, "function", Pattern{}, parseOneFunction))
	s.To = o.addressID("to", s.ID.Name)
	s.Missed = o.oneOf("missed", MissedAll, []string{MissedLast, MissedAll, MissedNone})
	s.Paused = o.flag("paused", false)
	o.misplaced("schedule", `write cron: "30 2 * * *"`)
	o.misplaced("timeZone", "write zone: Europe/Berlin")
	o.misplaced("timezone", "write zone: Europe/Berlin")
	o.misplaced("suspend", "write paused: true")
	o.misplaced("target", "write function: shop/report")
	if s.ID == (TypeName{}) {
		return // its problem is noted
	}
	if first, twice := r.declared.schedules[s.ID]; twice {
		r.report(s.Position, fmt.Sprintf("schedule %s is declared twice, first at %s", s.ID, first.where()), "give one of them another id"+r.orOverride())
		return
	}
	r.declared.schedules[s.ID] = s.Position
	r.noteDeployed(partSchedule+s.ID.String(), o)
	if len(r.module.Schedules) == mostSchedules {
		r.report(s.Position, fmt.Sprintf("the module has more than %d schedules", mostSchedules),
			"for the dates of single customers, let their functions send themselves messages for a date")
	}
	r.targetsAt[s.Position] = []Position{o.where("function")}
	r.module.Schedules = append(r.module.Schedules, s)
}

func parseOneFunction(text string) (Pattern, error) {
	p, err := ParsePattern(text)
	if err != nil || p.Whole() {
		return Pattern{}, fmt.Errorf("%q is no function: name one function, as shop/report", text)
	}
	return p, nil
}

// zone reads the name of a time zone.
func (o *object) zone(key string) string {
	name := o.text(key, "UTC")
	if _, err := cron.LoadZone(name); err != nil {
		o.blame(key, err.Error(), o.r.nearestZone(name))
	}
	return name
}

// nearestZone also finds a zone by its city alone.
func (r *reader) nearestZone(name string) string {
	zones, city := cron.Zones(), "/"+strings.ToLower(strings.ReplaceAll(name[strings.LastIndexByte(name, '/')+1:], " ", "_"))
	if i := slices.IndexFunc(zones, func(zone string) bool { return strings.HasSuffix(strings.ToLower("/"+zone), city) }); i >= 0 {
		return fmt.Sprintf("did you mean %q?", zones[i])
	}
	// The nearest name to an abbreviation or an offset is another zone: Etc/GMT+1 is an hour behind UTC.
	if !strings.Contains(name, "/") || strings.ContainsAny(name, "+0123456789") {
		return ""
	}
	return r.nearest(name, zones)
}

// cron reads a cron expression.
func (o *object) cron(key string) string {
	if n, ok := o.lookup(key); ok && (n.kind() == "a list" || isMap(n.yaml)) {
		n.report("must be one expression, found "+n.kind(), `write cron: "30 2 * * *", and a schedule of its own for each further expression`)
		return ""
	}
	return read(o, key, "", func(expression string) (string, error) {
		times, err := cron.Parse(expression, "")
		if err == nil && times.EitherDay() {
			o.r.warn(o.where(key), fmt.Sprintf("%s: %q fires on its days of the month and also on its days of the week, not only where both agree",
				o.pathOf(key), expression), `if both must agree, give one of them, as "0 3 1-7 * *", and let the function check the other`)
		}
		return strings.Join(strings.Fields(expression), " "), err
	})
}

// longestTo keeps a tick far below the size of a record. A tick that cannot be stored would never be sent.
const longestTo = 1_000

// addressID reads the id of the address that gets a schedule's ticks.
func (o *object) addressID(key, otherwise string) string {
	if n, ok := o.lookup(key); ok && !n.isText() { // YAML takes {time} for a map, and 007 for 7
		n.report("must be text, found "+n.kind(), `put it in quotes, as to: "{time}" or to: "7"`)
		return otherwise
	}
	id := o.text(key, otherwise)
	const hint = `write to: "report-{time}"`
	switch {
	case len(id) > longestTo:
		o.blame(key, fmt.Sprintf("the id has %d bytes, and %d are allowed", len(id), longestTo), hint)
	case id != otherwise && strings.ContainsAny(strings.ReplaceAll(id, ToTime, ""), "{}"):
		o.blame(key, fmt.Sprintf("%q has other braces than those of %s, which is the only placeholder", id, ToTime), hint)
	}
	return id
}

// checkScheduled refuses schedules whose ticks no endpoint would take.
func (r *reader) checkScheduled(patterns []string) {
	for _, s := range r.module.Schedules {
		if s.Function == (TypeName{}) || r.serves(s.Function) {
			continue
		}
		hint := r.nearest(s.Function.String(), patterns)
		if hint == "" {
			hint = "the endpoints serve " + someOf(patterns)
		}
		r.report(r.targetsAt[s.Position][0], fmt.Sprintf("no endpoint serves function %s of schedule %s", s.Function, s.ID), hint)
	}
}

type printedSchedule struct {
	ID       printed `json:"id"`
	Cron     printed `json:"cron"`
	Zone     printed `json:"zone"`
	Function printed `json:"function"`
	To       printed `json:"to"`
	Missed   printed `json:"missed"`
	Paused   bool    `json:"paused"`
}

func (s *Schedule) print() Document {
	return Document{Kind: kindSchedule, Spec: printedSchedule{
		printed(s.ID.String()), printed(s.Cron), printed(s.Zone), printed(s.Function.String()), printed(s.To), printed(s.Missed), s.Paused,
	}}
}
