package statefun

import (
	"reflect"
	"testing"
	"time"
)

func TestAWindowRefusesAValueThatAnEmbeddedTimeWouldReplace(t *testing.T) {
	type embeds struct {
		time.Time
		Cents int
	}
	type names struct {
		Last  time.Time
		Cents int
	}
	for value, storable := range map[any]bool{embeds{}: false, &embeds{}: false, names{}: true, &time.Time{}: true} {
		if err := checkStorable(reflect.TypeOf(value), map[reflect.Type]bool{}); (err == nil) != storable {
			t.Errorf("%T: %v", value, err)
		}
	}
}
