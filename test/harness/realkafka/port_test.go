package realkafka

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// Packages are tested at once, in processes of their own. The test runs itself as the other one.
func TestAPortIsPromisedToOneProcess(t *testing.T) {
	if asked := os.Getenv("REALKAFKA_PORT"); asked != "" {
		port, err := strconv.Atoi(asked)
		if err != nil {
			t.Fatal(err)
		}
		promises, err := openPromises()
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("promised:", promise(promises, port))
		return
	}
	port, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	other := exec.Command(os.Args[0], "-test.run=^TestAPortIsPromisedToOneProcess$")
	other.Env = append(os.Environ(), fmt.Sprint("REALKAFKA_PORT=", port))
	if out, err := other.CombinedOutput(); err != nil || !strings.Contains(string(out), "promised: false") {
		t.Errorf("another process asks for port %d: %v\n%s", port, err, out)
	}
}
