package invoker

import (
	"net/http"
	"strings"
	"testing"
)

func TestAFailedCallDoesNotRepeatTheSecretOfItsURL(t *testing.T) {
	s := &bundleServer{answer: func(r *http.Request, request string) (int, string) {
		if request == "bad" {
			return http.StatusInternalServerError, "cannot serve " + r.URL.String()
		}
		return echoes(r, request)
	}}
	c := offered(t, answerWith(t, s.ServeHTTP).URL+"/?code=made-up-sesame", async(), Shared{})
	for _, requests := range [][]string{{"bad"}, {"bad", "good"}} {
		if err := together(t, c, requests...)[0].err; err == nil || !strings.Contains(err.Error(), "cannot serve /?code=…") {
			t.Errorf("with %d calls in a request, the error is: %v", len(requests), err)
		}
	}
	if s.bundles.Load() != 1 {
		t.Errorf("the server got %d bundles, want 1", s.bundles.Load())
	}
}
