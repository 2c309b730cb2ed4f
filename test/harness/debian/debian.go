// Package debian runs the servers that scripts/get-debian unpacks: nginx, HAProxy, PostgreSQL and
// Prometheus. They listen on the loopback interface, and need neither root nor an installation.
package debian

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// Command prepares a program of a package: the unpacked one, or else the one on the PATH. If the
// program is missing, starting the command fails and says how to get it.
func Command(pkg, program string, args ...string) *exec.Cmd {
	return commandIn(unpacked(pkg), pkg, program, args...)
}

// unpacked is the folder into which a package was unpacked, or "" if there is none.
func unpacked(pkg string) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	root := filepath.Join(cache, "statefun-kafka", pkg)
	if _, err := os.Stat(root); err != nil {
		return ""
	}
	return root
}

func commandIn(root, pkg, program string, args ...string) *exec.Cmd {
	if found := below(root, "usr/*bin/"+program, "usr/lib/postgresql/*/bin/"+program); len(found) > 0 {
		cmd := exec.Command(found[0], args...)
		libraries := below(root, "usr/lib", "usr/lib/*-linux-*", "lib/*-linux-*")
		cmd.Env = append(cmd.Environ(), "LD_LIBRARY_PATH="+strings.Join(libraries, ":"))
		return cmd
	}
	cmd := exec.Command(program, args...)
	if cmd.Err != nil {
		cmd.Err = fmt.Errorf("run scripts/get-debian %s: %w", pkg, cmd.Err)
	}
	return cmd
}

// below lists the files of an unpacked package that match one of the patterns.
func below(root string, patterns ...string) (paths []string) {
	if root == "" {
		return nil
	}
	for _, pattern := range patterns {
		found, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are well-formed
		paths = append(paths, found...)
	}
	return paths
}

func freeAddress() (string, error) {
	port, err := realkafka.FreePort()
	return fmt.Sprintf("127.0.0.1:%d", port), err
}
