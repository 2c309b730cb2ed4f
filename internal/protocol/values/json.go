package values

import (
	"encoding/json"
	"fmt"
	"strings"
)

// HoldsJSON reports whether a type's name says that its values are JSON. The Python SDK stores all
// its JSON as NAMESPACE/json.
func HoldsJSON(typename string) bool { return strings.HasSuffix(typename, "/json") }

// CheckJSON refuses a text that is not JSON, if the type holds JSON. It takes NaN and Infinity without
// quotes, because the SDKs read them.
func CheckJSON(typename, text string) error {
	if !HoldsJSON(typename) {
		return nil
	}
	finite := strings.NewReplacer("NaN", " 0 ", "-Infinity", " 0 ", "Infinity", " 0 ").Replace(text)
	if err := json.Unmarshal([]byte(finite), new(json.RawMessage)); err != nil {
		return fmt.Errorf("the type %s needs JSON, in which a text has double quotes: %w", typename, err)
	}
	return nil
}
