package worker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
)

// maxLoggedBytes is the longest text that the log gets in one attribute.
const maxLoggedBytes = 8 << 10

// truncatingHandler shortens long texts. An error may quote what a function has made up, such as an id or the name of a state, which can be as long as the
// largest answer.
type truncatingHandler struct{ slog.Handler }

// Handle hands a line on.
func (h truncatingHandler) Handle(ctx context.Context, r slog.Record) error {
	line := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		line.AddAttrs(truncate(a))
		return true
	})
	return h.Handler.Handle(ctx, line)
}

// WithAttrs is the handler with further attributes, which nobody makes up.
func (h truncatingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return truncatingHandler{h.Handler.WithAttrs(attrs)}
}

// WithGroup is the handler with a group.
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
		text = fmt.Sprint(err) // of a program's callback; its Error may panic, which fmt and every other handler outlive
	default:
		return a
	}
	if len(text) <= maxLoggedBytes {
		return a
	}
	return slog.String(a.Key, fmt.Sprintf("%s… (%d bytes)", strings.ToValidUTF8(text[:maxLoggedBytes], ""), len(text)))
}
