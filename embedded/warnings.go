package embedded

import (
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file warns of mistakes that only Go can make. Package module has the warnings that a file can
// get too, and package statefun those of types and functions.

// settings counts how often each setting of one declaration is given.
type settings map[string]int

func (s *settings) note(name string) {
	if *s == nil {
		*s = settings{}
	}
	(*s)[name]++
}

// warnOfRepeats warns of the settings that are given twice, as a file does of a key.
func (d *draft) warnOfRepeats(at module.Position, what string, given settings) {
	for name, count := range given {
		if count > 1 {
			d.warnings.add(at, fmt.Sprintf("%s: %s is given %d times, and only the last one counts", what, name, count), "keep one of them")
		}
	}
}

// warnOfProperty warns of a setting of Options.Properties that nothing uses, and refuses one for which
// records would be skipped. Package kafka checks the others.
func (d *draft) warnOfProperty(a *App, p module.Property, isTaken bool) {
	var why string
	begins := func(kind module.StartupKind) bool {
		return slices.ContainsFunc(d.sources, func(s *source) bool { return !s.own && s.startup.Kind == kind })
	}
	switch {
	case p.Key == "auto.offset.reset" && p.Value == "earliest" && begins(module.StartLatest):
		d.add(p.Position, "an ingress would skip the existing records, because auto.offset.reset in Options.Properties has no effect",
			"call FromEarliest on the ingress, or remove the property")
		return
	case p.Key == "group.id" && p.Value != a.id && begins(module.StartGroupOffsets):
		d.add(p.Position, "FromGroupOffsets would not read the offsets of the group.id in Options.Properties, but those of the id of embedded.New",
			"use FromTime or FromEarliest, or remove the property")
		return
	case p.Key == "auto.offset.reset":
		why = "an ingress begins where FromEarliest, FromGroupOffsets or FromTime say"
	case p.Key == "group.id" && p.Value != a.id:
		why = "the consumer group has the id of embedded.New"
	case p.Key == "bootstrap.servers" && p.Value != strings.Join(a.options.Brokers, ","):
		why = "Options.Brokers names the brokers"
	case !isTaken:
		why = "the program itself declares no ingress or egress that it applies to, and those of module files have their own properties"
	default:
		return
	}
	d.warnings.add(p.Position, fmt.Sprintf("%s in Options.Properties has no effect: %s", p.Key, why), "")
}

// warnOfAdminOptions warns of options for an admin server that is not started.
func (d *draft) warnOfAdminOptions(a *App) {
	o := &a.options
	isSet := o.AdminTokens+o.AdminTLSCert+o.AdminTLSKey+o.AdminClientCA+o.AdminAdvertise != "" || len(o.AdminMask)+len(o.AdminDescriptors) > 0
	if isSet && o.AdminAddr == "" {
		d.warnings.add(a.at, "the options of the admin API have no effect, because Options.AdminAddr is empty", "set it, or remove them")
	}
}
