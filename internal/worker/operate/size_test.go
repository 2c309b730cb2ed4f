package operate

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
)

// limitsOf returns the limits of a changelog that took 1 MiB at the start, and has this max.message.bytes now.
func limitsOf(now string) *recordsize.Limits {
	return recordsize.New(recordsize.Config{RecordBytes: 1 << 20, Describe: func(context.Context, ...string) (map[string]map[string]string, error) {
		return map[string]map[string]string{"app-changelog": {"max.message.bytes": now}}, nil
	}})
}

func TestAValueMustFitTheChangelogWhenItIsCompressed(t *testing.T) {
	zeros, noise := make([]byte, 1100<<10), make([]byte, 1100<<10)
	rand.NewChaCha8([32]byte{}).Read(noise)
	for name, test := range map[string]struct {
		value []byte
		limit string
		want  error
	}{"zeros": {zeros, "1048576", nil}, "noise": {noise, "1048576", control.ErrInvalid}, "a raised limit": {noise, "2000000", nil}} {
		c, _ := operated(t)
		c.app.Sizes = limitsOf(test.limit)
		for _, change := range []control.Change{seven, ofOrder(control.ActionSetEntry, "k")} {
			change.Value = test.value
			if _, err := c.Change(t.Context(), ada, change); !errors.Is(err, test.want) {
				t.Errorf("%s, %s: %v", name, change.Action, err)
			}
			v := control.NewState{Address: ada, Name: change.State, Type: change.Type, Value: test.value}
			if change.Action == control.ActionSetEntry {
				v.Key = &change.Key
			}
			done, err := c.Import(t.Context(), control.Import{Values: []control.NewState{v}})
			if len(done.Left) > 0 {
				err = done.Left[0].Err
			}
			if !errors.Is(err, test.want) {
				t.Errorf("%s, import of %s: %v", name, v.Name, err)
			}
		}
	}
}
