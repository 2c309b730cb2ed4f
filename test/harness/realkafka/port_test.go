package realkafka

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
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

func TestAPortWithAListenerIsNotFree(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := portIsFree(l.Addr().(*net.TCPAddr).Port); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v", err)
	}
}

func TestAPortStaysFreeWhileProcessesStart(t *testing.T) {
	port, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	started := make(chan error, 1)
	go func() {
		var err error
		for range 50 {
			err = errors.Join(err, exec.Command("true").Run())
		}
		started <- err
	}()
	for err == nil && len(started) == 0 {
		err = portIsFree(port)
	}
	if err := errors.Join(err, <-started); err != nil {
		t.Error(err)
	}
}
