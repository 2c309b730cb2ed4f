package deaths

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"sync"
)

// Executable returns the Config.Program of this process.
var Executable = sync.OnceValue(func() func() string {
	path, _ := os.Executable() // No file has the empty path.
	return digestOfFile(path)
})

// digestOfFile opens a file at once, because a deployment may put the fixed program in its place, which
// must not inherit the verdicts of this one. The file is read only for a suspect with a kill.
func digestOfFile(path string) func() string {
	file, err := os.Open(path)
	if err != nil {
		return func() string { return "unknown" }
	}
	return sync.OnceValue(func() string {
		defer file.Close()
		digest := sha256.New()
		if _, err := io.Copy(digest, file); err != nil {
			return "unknown"
		}
		return hex.EncodeToString(digest.Sum(nil)[:8])
	})
}
