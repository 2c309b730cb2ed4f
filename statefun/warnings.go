package statefun

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/declared"
)

// This file names at the start the mistakes that would fail a later call, or have no effect. They are
// no errors, because a program that has such a mistake may never reach it.

// WarnTo makes a handler give its warnings to a function, and not to its log. It gives those of the
// start at once.
//
// It is for package statefuntest; may change.
func WarnTo(h *Handler, warn func(text string)) {
	h.warnings.to = warn
	h.warnOfDeclarations()
}

// warnings are what a Handler logs once.
type warnings struct {
	to      func(text string) // takes the place of the log; may be nil
	atStart []warning         // of the functions
	start   sync.Once

	mu     sync.Mutex
	logged map[string]bool
}

// A warning has no function if it is about the whole program.
type warning struct {
	function TypeName
	text     string
}

// warnOfDeclarations is called when the Handler is served, embedded or tested. NewHandler would be
// too early, because the Logger is set afterwards. Each call of a function comes here too: a server
// of the program tells of no start, and a function may declare types while it runs.
func (h *Handler) warnOfDeclarations() {
	h.warnings.start.Do(func() {
		for _, w := range h.warnings.atStart {
			h.warn(w)
		}
		h.warnOfDuration("Timeout", h.Timeout)
		h.warnOfDuration("Grace", h.Grace)
	})
	for _, text := range declared.Take() {
		h.warn(warning{text: text})
	}
}

func (h *Handler) warnOfDuration(field string, d time.Duration) {
	if d > 0 && d < time.Millisecond {
		h.warn(warning{text: fmt.Sprintf("Handler.%s is only %s: give it a unit, as in %d * time.Second", field, d, d)})
	}
}

// warn logs a text once. Without a Logger it uses standard error, or nobody would learn of the mistake.
func (h *Handler) warn(w warning) {
	all := &h.warnings
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.logged[w.text] || len(all.logged) >= declared.MostWarnings {
		return
	}
	if all.logged == nil {
		all.logged = map[string]bool{}
	}
	all.logged[w.text] = true
	if w.function != "" {
		w.text = fmt.Sprintf("function %s: %s", w.function, w.text)
	}
	switch {
	case all.to != nil:
		all.to(w.text)
	case h.Logger != nil:
		h.Logger.Warn(w.text)
	default:
		slog.New(slog.NewTextHandler(os.Stderr, nil)).Warn(w.text)
	}
}

// warnings returns the mistakes of a function that has passed its check.
func (f *Function) warnings() (found []warning) {
	if _, name, _ := f.Type.Split(); name != wildcard && strings.Contains(name, wildcard) {
		found = append(found, warning{f.Type, "a * is a wildcard only if it is the whole name, so no other type is served: write namespace/*"})
	}
	for _, s := range f.States {
		for _, text := range s.spec().warnings() {
			found = append(found, warning{f.Type, text})
		}
	}
	return found
}

func (s *stateSpec) warnings() (texts []string) {
	if s.asMap != nil && s.asMap.nilPrefetch {
		texts = append(texts, fmt.Sprintf("WithPrefetch of the map %s has no function: give it one, or declare the map itself", s.name))
	}
	return texts
}

// losses names what JSON would not keep of a state.
func (s *stateSpec) losses() error {
	if s.json == nil {
		return nil
	}
	if texts := jsontype.OfState(s.json); len(texts) > 0 {
		return fmt.Errorf("state %q: %s", s.name, strings.Join(texts, "; "))
	}
	return nil
}

const noFunction = "has no function: give it one"

// warnOfCases names the cases of ByType that cannot work, or are never called.
func warnOfCases(cases []Case) {
	if len(cases) == 0 {
		declared.Warn("ByType has no cases, so every message is invalid: add one with On")
	}
	for i, c := range cases {
		if c.invoke == nil {
			c.fault = noFunction
		}
		if c.fault != "" {
			declared.Warn("case %d of ByType, %s, %s", i+1, c.describe(), c.fault)
		}
		for j, earlier := range cases[:i] {
			if earlier.typename == c.typename {
				declared.Warn("case %d of ByType, %s, is never called, because case %d takes the same messages: "+
					"give each type its own name and one case", i+1, c.describe(), j+1)
				break
			}
		}
	}
}

func (c Case) describe() string {
	if c.typename == "" {
		return "for all other types"
	}
	return "for " + string(c.typename)
}

// warnOfTypeName lets the empty name pass, which is enough for Type.Encode and Type.Decode.
func warnOfTypeName(name TypeName) {
	if _, _, err := name.Split(); err != nil && name != "" {
		declared.Warn("%v, so no message can be sent with it: write it like shop/Order", err)
	}
}
