package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// buildSharing makes the program, in which a call that is alone goes in a shared request too. Most cases have one call at a time, so with
// the usual program nearly all calls would be plain. Servers that do not take shared requests see no difference.
func buildSharing(path string) error {
	const usual, sharing = "FewestBundled = 2", "FewestBundled = 1"
	source, err := filepath.Abs("../../invoker/bundle.go")
	if err != nil {
		return fmt.Errorf("find the source of shared requests: %w", err)
	}
	text, err := os.ReadFile(source)
	if err != nil {
		return fmt.Errorf("read the source of shared requests: %w", err)
	}
	if bytes.Count(text, []byte(usual)) != 1 {
		return fmt.Errorf("%s does not have %q once: say here where it sends a call plain because it is alone", source, usual)
	}
	changed := path + "-bundle.go"
	if err := os.WriteFile(changed, bytes.Replace(text, []byte(usual), []byte(sharing), 1), 0o600); err != nil {
		return fmt.Errorf("change the source of shared requests: %w", err)
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {source: changed}})
	if err != nil {
		return fmt.Errorf("name the changed source: %w", err)
	}
	if err := os.WriteFile(path+"-overlay.json", overlay, 0o600); err != nil {
		return fmt.Errorf("name the changed source: %w", err)
	}
	return process.Build(context.Background(), path, "-overlay", path+"-overlay.json")
}

// checkSharing looks that the common worker has shared requests.
func (b *bench) checkSharing(t *testing.T) {
	t.Helper()
	calls, _ := b.common.Metric("statefun_invoker_bundled_calls_total")
	if t.Logf("%v calls of the common worker shared requests", calls); calls < 100 && *programFlag == "" {
		t.Error("too few calls shared requests to say that the cases hold with them")
	}
}
