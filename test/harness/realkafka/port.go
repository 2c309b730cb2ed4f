package realkafka

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// given are the ports that this process has got. A program binds its port seconds after it was found.
var given sync.Map

// FreePort finds a port below the range from which the system gives ports to outgoing connections: a port from
// that range could be taken while the broker is down, and Restart needs the same one. Nobody else gets it from here until this process ends,
// also not the tests of another package.
func FreePort() (int, error) {
	const first, last, attempts = 20000, 32000, 100
	promises, err := openPromises()
	if err != nil {
		return 0, err
	}
	for range attempts {
		port := first + rand.IntN(last-first)
		if err = portIsFree(port); err != nil {
			continue
		}
		if _, taken := given.LoadOrStore(port, true); !taken && promise(promises, port) {
			return port, nil
		}
		err = fmt.Errorf("port %d is promised to a program that starts", port)
	}
	return 0, fmt.Errorf("find a free port in %d attempts: %w", attempts, err)
}

// FreeAddress has a FreePort, for a server that a test starts late, or stops and starts again.
func FreeAddress(t testing.TB) string {
	t.Helper()
	port, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// portIsFree must not take the port from the program that it is meant for. So it binds without
// listening, which on Linux is in no server's way. It also keeps other goroutines from starting a
// process meanwhile, because the child would have a copy of the socket after it is closed here.
func portIsFree(port int) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		err = errors.Join(
			syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
			syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}),
			syscall.Close(socket),
		)
	}
	if err != nil {
		return fmt.Errorf("try port %d: %w", port, err)
	}
	return nil
}

// openPromises opens the file in which processes lock one byte for each port that they have got. The system drops the locks of a process when
// it ends, or closes the file, so it stays open.
var openPromises = sync.OnceValues(func() (*os.File, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, fmt.Errorf("find the cache folder for promised ports: %w", err)
	}
	folder := filepath.Join(cache, "statefun-kafka")
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, fmt.Errorf("make the folder for promised ports: %w", err)
	}
	file, err := os.OpenFile(filepath.Join(folder, "ports.lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open the file of promised ports: %w", err)
	}
	return file, nil
})

// promise is false when another process has the port.
func promise(promises *os.File, port int) bool {
	lock := syscall.Flock_t{Type: syscall.F_WRLCK, Whence: io.SeekStart, Start: int64(port), Len: 1}
	return syscall.FcntlFlock(promises.Fd(), syscall.F_SETLK, &lock) == nil
}
