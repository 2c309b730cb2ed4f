package statefun_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// failingCodec returns its error in both directions.
type failingCodec struct{ err error }

func (c failingCodec) Append(dst []byte, _ int) ([]byte, error) { return dst, c.err }
func (c failingCodec) Decode([]byte) (int, error)               { return 0, c.err }

func TestANilPointerAsAnErrorIsNamed(t *testing.T) {
	type invoke = func(*statefun.Context, statefun.Message) error
	for _, pointer := range []error{(*statefun.InvalidMessageError)(nil), (*statefun.BusyError)(nil), (*statefun.PanicError)(nil), (*fs.PathError)(nil)} {
		returning := func(err error) invoke { return func(*statefun.Context, statefun.Message) error { return err } }
		typ, named := statefun.NewType[int]("a/b", failingCodec{pointer}), fmt.Sprintf("a nil %T was returned", pointer)
		for name, c := range map[string]struct {
			invoke invoke
			status int
			text   string
		}{
			"returned":     {returning(pointer), 500, named},
			"wrapped":      {returning(fmt.Errorf("validate: %w", pointer)), 500, named},
			"joined":       {returning(errors.Join(pointer, errors.New("no stock"))), 500, "no stock"},
			"why invalid":  {returning(&statefun.InvalidMessageError{Field: "cents", Err: pointer}), 422, "cents"},
			"why busy":     {returning(&statefun.BusyError{Err: pointer}), 429, "too many calls"},
			"in a panic":   {func(*statefun.Context, statefun.Message) error { panic(pointer) }, 500, "panic: <nil>"},
			"of a decoder": {statefun.ByType(statefun.On(typ, func(*statefun.Context, int) error { return nil })), 500, named},
			"of an encoder": {func(ctx *statefun.Context, _ statefun.Message) error {
				ctx.Send(ctx.Self(), typ.Of(1))
				return nil
			}, 500, named},
		} {
			t.Run(fmt.Sprintf("%T %s", pointer, name), func(t *testing.T) {
				answer := httptest.NewRecorder()
				handler(t, c.invoke).ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(oneMessage(t))))
				if mustContain(t, answer.Body.String(), c.text); answer.Code != c.status {
					t.Errorf("got status %d, want %d", answer.Code, c.status)
				}
			})
		}
	}
}
