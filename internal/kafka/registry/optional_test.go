package registry

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
)

func TestAnOptionalSchemaIsAwaitedOnlyWhileItMayComeByItself(t *testing.T) {
	type test struct {
		*mock
		version version
		want    error
		waits   time.Duration
	}
	answering := func(answer string) *mock { return &mock{answers: map[string]string{"/": answer}} }
	each(t, map[string]test{
		"no right":             {answering(code(40301)), paid, schemas.ErrRefused, 0},
		"perhaps hidden":       {&mock{noContexts: true}, other, schemas.ErrRefused, firstSchemaLag},
		"the topic has none":   {&mock{}, other, schemas.ErrUnknown, firstSchemaLag},
		"the topic has others": {&mock{}, paid, schemas.ErrUnknown, defaultReplicaLag},
		"an outage":            {answering("503"), paid, schemas.ErrPending, time.Minute},
	}, func(t *testing.T, test test) {
		c, began := open(t, declared(newMock(t, test.mock, test.version).url, login), Options{}), time.Now()
		_, err := read(t, c, "in", schemas.ID{Number: 7, Optional: true}, time.Minute)
		wantError(t, err, test.want, "schema 7")
		if waited := time.Since(began); waited < test.waits || waited > test.waits+longestPause {
			t.Errorf("the record has waited for %s, want %s", waited, test.waits)
		}
	})
}

func TestARefusalOfAnOptionalSchemaOutlastsAnOutageAndEndsWithTheRight(t *testing.T) {
	each(t, map[string]string{"forbidden": code(40301), "hidden": code(40403)}, func(t *testing.T, refusal string) {
		m := newMock(t, &mock{}, paid)
		c := open(t, declared(m.url, login), Options{})
		readWith := func(answers map[string]string) error {
			m.change(func() { m.answers = answers })
			time.Sleep(time.Minute)
			_, err := read(t, c, "in", schemas.ID{Number: 1, Optional: true}, 10*time.Second)
			return err
		}
		outage := map[string]string{"/": "503"}
		wantError(t, readWith(outage), schemas.ErrPending, "set keyFormat")
		wantError(t, readWith(map[string]string{"/": refusal}), schemas.ErrRefused)
		wantError(t, readWith(outage), schemas.ErrRefused)
		wantError(t, readWith(nil), schemas.ErrRefused) // This record lets the client ask again.
		if err := readWith(nil); err != nil {
			t.Error(err)
		}
	})
}
