package check_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

func TestHealthTellsByItsExitCode(t *testing.T) {
	t.Parallel()
	answers := http.NewServeMux()
	answers.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	answers.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "worker: 2 of 4 partitions run", http.StatusServiceUnavailable)
	})
	plain, encrypted := httptest.NewServer(answers), httptest.NewTLSServer(answers)
	defer plain.Close()
	defer encrypted.Close()

	clitest.Run(t, clitest.ExitOK, []string{"health", "--timeout", "1m", "--admin", plain.URL})
	clitest.Run(t, clitest.ExitOK, []string{"health", "--timeout", "1m", "--admin", encrypted.URL}) // its certificate is for another name
	_, err := clitest.Run(t, clitest.ExitFailure, []string{"health", "--timeout", "1m", "--ready", "--admin", plain.URL})
	clitest.Has(t, err, "503", "2 of 4 partitions run")
	plain.Close()
	_, err = clitest.Run(t, clitest.ExitFailure, []string{"health", "--timeout", "1m", "--admin", plain.URL})
	clitest.Has(t, err, "no worker answers")
	clitest.Run(t, clitest.ExitUsage, []string{"health", "--timeout", "1m", "--admin", "ftp://worker"})
}

func TestEachCommandHasAManualPage(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	clitest.Run(t, clitest.ExitOK, []string{"man", folder})
	page := func(name string) string {
		text, err := os.ReadFile(filepath.Join(folder, name+".1"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	clitest.Has(t, page("statefun-kafka"), ".SH NAME\nstatefun\\-kafka \\- Stateful functions on Kafka\n", "statefun-kafka-run (1)")
	clitest.Has(t, page("statefun-kafka-run"), ".B \\-\\-state\\-dir ", "(default ./statefun\\-data)", ".SH EXAMPLES\n.nf\n  statefun\\-kafka run")
	if text := page("statefun-kafka-state-get"); strings.Contains(text, "\n'") {
		t.Errorf("man would take a line for a command:\n%s", text)
	}
	if _, err := os.Stat(filepath.Join(folder, "statefun-kafka-man.1")); err == nil {
		t.Error("the hidden command man has a page")
	}
}
