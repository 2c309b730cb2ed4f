package statefun

import "log/slog"

// WithLogger gives a function a log under statefuntest, which has none.
func WithLogger(f Function, logger *slog.Logger) Function {
	invoke := f.Invoke
	f.Invoke = func(ctx *Context, m Message) error {
		ctx.call.logger = logger
		return invoke(ctx, m)
	}
	return f
}
