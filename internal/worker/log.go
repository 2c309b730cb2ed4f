package worker

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// maxLoggedBytes bounds the text of one log attribute.
const maxLoggedBytes = 8 << 10

// truncatingHandler is a slog.Handler that shortens long attributes. An error may quote text from a function, such as an id or the name of a state, which can be
// as long as the largest answer.
type truncatingHandler struct{ slog.Handler }

// Handle truncates the record's attributes and passes the record to the wrapped handler.
func (h truncatingHandler) Handle(ctx context.Context, r slog.Record) error {
	line := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		line.AddAttrs(truncate(a))
		return true
	})
	return h.Handler.Handle(ctx, line)
}

// WithAttrs adds attributes without truncating them, because they never come from a function.
func (h truncatingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return truncatingHandler{h.Handler.WithAttrs(attrs)}
}

// WithGroup opens a group in the wrapped handler, and keeps truncating.
func (h truncatingHandler) WithGroup(name string) slog.Handler {
	return truncatingHandler{h.Handler.WithGroup(name)}
}

func truncate(a slog.Attr) slog.Attr {
	var text string
	switch v := a.Value.Resolve(); v.Kind() {
	case slog.KindString:
		text = v.String()
	case slog.KindAny:
		err, is := v.Any().(error)
		if !is {
			return a
		}
		text = fmt.Sprint(err) // not err.Error(): the error of a user's callback may panic there, and fmt recovers
	default:
		return a
	}
	if len(text) <= maxLoggedBytes {
		return a
	}
	return slog.String(a.Key, fmt.Sprintf("%s (%d bytes)", wording.Cut(text, maxLoggedBytes), len(text)))
}
