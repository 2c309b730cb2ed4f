package realkafka

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// longestWait is when a start goes ahead without its turn: brokers may have to wait for each other.
const longestWait = 30 * time.Second

// turn waits until fewer brokers start than there are processors, in all tests of this user. A start is a few seconds of work for a processor.
// When many begin at once, those that already run get so little time that their controllers take them for dead.
func turn(ctx context.Context) (over func(), err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, fmt.Errorf("find the cache folder for the turns of brokers: %w", err)
	}
	folder := filepath.Join(cache, "statefun-kafka")
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, fmt.Errorf("make the folder for the turns of brokers: %w", err)
	}
	for began := time.Now(); ; {
		for place := range runtime.NumCPU() {
			file, err := os.OpenFile(filepath.Join(folder, fmt.Sprintf("start-%d.lock", place)), os.O_CREATE|os.O_RDWR, 0o644)
			if err != nil {
				return nil, fmt.Errorf("open the turns of brokers: %w", err)
			}
			if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
				return func() { _ = file.Close() }, nil // which ends the lock
			}
			_ = file.Close()
		}
		if time.Since(began) > longestWait || !process.Pause(ctx, 50*time.Millisecond) {
			return func() {}, nil
		}
	}
}
