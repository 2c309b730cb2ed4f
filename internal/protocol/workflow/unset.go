package workflow

import (
	"encoding/json"
	"strings"
)

// withoutUnset takes out of a stored value the fields that a pydantic model was not given. They are kept for replays, and would crowd out the others.
func withoutUnset(value json.RawMessage) string {
	const key = `"@unset":`
	var text strings.Builder
	for rest := string(value); ; {
		before, after, found := strings.Cut(rest, key)
		if !found {
			return text.String() + rest
		}
		fields := json.NewDecoder(strings.NewReader(after))
		switch isValue := fields.Decode(new(json.RawMessage)) == nil; {
		case isValue && strings.HasSuffix(before, ","):
			before, rest = before[:len(before)-1], after[fields.InputOffset():]
		case isValue && strings.HasSuffix(before, "{"):
			rest = strings.TrimPrefix(after[fields.InputOffset():], ",")
		default: // It is the end of another key.
			before, rest = before+key, after
		}
		text.WriteString(before)
	}
}
