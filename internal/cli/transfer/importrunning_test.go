package transfer_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// writeStates writes a file with the counts of some ids.
func writeStates(t *testing.T, count int, ids ...string) string {
	t.Helper()
	var text strings.Builder
	for _, id := range ids {
		fmt.Fprintf(&text, `{"function": "t/f", "id": %q, "state": "n", "type": "io.statefun.types/int", "value": %d}`+"\n", id, count)
	}
	path := filepath.Join(t.TempDir(), "states.jsonl")
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestStatesAreImportedIntoARunningApplication(t *testing.T) {
	virtual.Test(t, testStatesAreImportedIntoARunningApplication)
}

func testStatesAreImportedIntoARunningApplication(t *testing.T) {
	f := newFlock(t)
	stop := f.start(4)
	f.send("ada", "send bob")
	f.await(func(string) bool { return true })
	url := clitest.ServeWorker(t, f.worker.Control(), access.Config{})
	file := writeStates(t, 41, "ada", "bob", "eve", "ada")
	wrong := `{"function": "t/f", "id": "eve", "state": "n", "type": "io.statefun.types/string", "value": "7"}` + "\n" +
		`{"function": "t/f", "id": "eve", "binary": {"id": "/w=="}, "state": "n", "type": "io.statefun.types/int", "value": 7}` + "\n"
	mixed := filepath.Join(t.TempDir(), "mixed.jsonl")
	if err := os.WriteFile(mixed, []byte(wrong), 0o600); err != nil {
		t.Fatal(err)
	}
	module := f.module(4)
	command := []string{"state", "import", "--module", module}
	_, said := clitest.Run(t, clitest.ExitUsage, append(command, file, "--admin", url, "--application-id", "ap"))
	clitest.Has(t, said, "no worker of application ap runs", "is of application app")
	_, said = clitest.Run(t, clitest.ExitFailure, append(command, file))
	clitest.Has(t, said, "application app runs", "--admin")
	out, _ := clitest.Run(t, clitest.ExitOK, append(command, file, "--dry-run"))
	clitest.Has(t, out, "4 states checked")
	out, said = clitest.Run(t, clitest.ExitOK, append(command, file, "--admin", url))
	clitest.Has(t, out, "application app: 4 states imported", "t/f")
	clitest.Has(t, said, "its workers write the states", "4 of 4 rows")
	out, _ = clitest.Run(t, clitest.ExitFailure, append(command, mixed, "--admin", url))
	clitest.Has(t, out, "0 states imported", "2 states were refused", "line 1: state n of t/f/eve", "declared with type io.statefun.types/int", "line 2: ", "not UTF-8")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"state", "get", "t/f/ada", "n", "--admin", url})
	clitest.Has(t, out, "41")
	stop()

	out, said = clitest.Run(t, clitest.ExitOK, append(command, file, "--admin", "http://127.0.0.1:1")) // nobody is asked
	clitest.Has(t, out, "application app: 4 states imported")
	if strings.Contains(said, "its workers") {
		t.Error(said)
	}
}

func TestWorkersThatCannotImportAreNamed(t *testing.T) {
	virtual.Test(t, testWorkersThatCannotImportAreNamed)
}

func testWorkersThatCannotImportAreNamed(t *testing.T) {
	f := newFlock(t)
	defer f.start(4)()
	id := "app"
	worker := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/application") {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"id": %q}`, id)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprint(w, `{"status": 500, "detail": "the disk cannot be read"}`)
	}))
	command := []string{"state", "import", "--module", f.module(4), writeStates(t, 1, "ada"), "--admin", worker.URL}
	_, said := clitest.Run(t, clitest.ExitFailure, command)
	clitest.Has(t, said, "the disk cannot be read")
	id = "other"
	_, said = clitest.Run(t, clitest.ExitUsage, command)
	clitest.Has(t, said, "is of application other, the states are for app")
}

// People rename files: what is compressed is known by its content, and a backup is named as what it is.
func TestFilesOfOtherNamesAreRead(t *testing.T) {
	virtual.Test(t, testFilesOfOtherNamesAreRead)
}

func testFilesOfOtherNamesAreRead(t *testing.T) {
	f := newFlock(t)
	module := f.module(4)
	plain := writeStates(t, 41, "ada", "bob")
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	content, err := os.ReadFile(plain)
	if _, written := z.Write(content); errors.Join(err, written, z.Close()) != nil {
		t.Fatal(err, written)
	}
	for name, c := range map[string]struct {
		content []byte
		code    int
		want    string
	}{
		"packed.jsonl":   {packed.Bytes(), clitest.ExitOK, "2 states checked"},
		"plain.jsonl.gz": {content, clitest.ExitOK, "2 states checked"},
		"empty.gz":       {nil, clitest.ExitOK, "0 states checked"},
		"a.backup":       {[]byte(`{"backup":1,"application":"shop"}` + "\n"), clitest.ExitFailure, "the file is a backup"},
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, c.content, 0o600); err != nil {
			t.Fatal(err)
		}
		out, said := clitest.Run(t, c.code, []string{"state", "import", "--module", module, path, "--dry-run"})
		clitest.Has(t, out+said, c.want)
	}
}
