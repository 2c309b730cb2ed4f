package embedded

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file warns of mistakes that only Go can make. Package module has the warnings that a file can get too.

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

// warnOfTypeName warns of a type whose values cannot be sent. A missing type is a problem.
func (d *draft) warnOfTypeName(at module.Position, what string, name statefun.TypeName) {
	if _, _, err := name.Split(); err != nil && name != "" {
		d.warnings.add(at, fmt.Sprintf("%s: no value of its type can be sent: %v", what, err), "give the type a name such as shop/Order")
	}
}

// warnOfSharedTypeNames warns of a function that gets two Go types under one name, and cannot tell them apart.
func (d *draft) warnOfSharedTypeNames() {
	for i, s := range d.sources {
		for _, other := range d.sources[:i] {
			areStructs := isStruct(s.goType) && isStruct(other.goType)
			shared := slices.IndexFunc(s.targets, func(fn statefun.TypeName) bool { return slices.Contains(other.targets, fn) })
			if s.typename == other.typename && areStructs && s.goType != other.goType && shared >= 0 {
				d.warnings.add(s.at, fmt.Sprintf("function %s gets %s from ingress %q and %s from ingress %q, but both types have the name %s",
					s.targets[shared], other.goType, other.id, s.goType, s.id, s.typename), "give each type its own name")
			}
		}
	}
}

func isStruct(t reflect.Type) bool { return t != nil && t.Kind() == reflect.Struct }

// structOf is T without a pointer, which does not change the encoding.
func structOf[T any]() reflect.Type {
	t := reflect.TypeFor[T]()
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// warnOfProperty warns of a setting of Options.Properties that nothing uses. Package kafka checks the others.
func (d *draft) warnOfProperty(a *App, p module.Property, isTaken bool) {
	var why string
	switch {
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
