package workflow

import (
	"strings"
	"testing"
)

func TestAPreviewPromisesNoKeysOfCompensations(t *testing.T) {
	t.Parallel()
	const compensations = "gets a new idempotency key if it has other values: run refund\n  "
	for want, changing := range map[string][]string{
		"the other keys stay": {"run refund"},
		"may get another idempotency key, so its work may be done twice: run pay": {"run pay", "run refund"},
	} {
		preview := RetryPreview{KeysMayChange: changing, Compensations: []string{"run refund"}}
		if got := preview.describe("the idempotency keys", func(names []string) string { return strings.Join(names, ", ") }); got != compensations+want {
			t.Errorf("the preview says %q, want %q", got, compensations+want)
		}
	}
}
