package adminapi_test

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// A stream goes on for an hour, and its events have texts of errors.
func TestAStreamEndsWithTheRightsOfItsReader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		a := app.Join("a", 0)
		tokens := access.Config{Tokens: tokenFile(t)}
		url := serve(t, a, adminapi.Config{}, tokens) + "/events"
		serve(t, app.Join("b", 1), adminapi.Config{}, tokens)
		removed, _ := watch(t, url, "Authorization", "Bearer view")
		lowered, _ := watch(t, url, "Authorization", "Bearer read-payloads")
		kept, _ := watch(t, url, "Authorization", "Bearer operate")

		before, err := os.ReadFile(tokens.Tokens)
		if err != nil {
			t.Fatal(err)
		}
		_, after, _ := strings.Cut(string(before), "\n")
		after = strings.Replace(after, "read-payloads-user read-payloads", "read-payloads-user view", 1)
		if err := os.WriteFile(tokens.Tokens, []byte(after), 0o600); err != nil {
			t.Fatal(err)
		}
		for name, s := range map[string]*stream{"without a token": removed, "with a lower role": lowered} {
			if err := s.end(); !errors.Is(err, io.EOF) {
				t.Errorf("the stream of a reader %s: %v", name, err)
			}
		}
		happens(a, "1")
		if got := kept.next(); got != says("a", "1") {
			t.Errorf("the reader whose line is as before has %q", got)
		}
		if a := ask(t, "GET", url, "", "Authorization", "Bearer view"); a.status != http.StatusUnauthorized {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

// end reads to the end of a stream.
func (s *stream) end() error {
	for {
		if _, err := s.reader.Next(); err != nil {
			return err
		}
	}
}
