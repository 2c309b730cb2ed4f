package day

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

const (
	root     = "../.."
	embedded = "embedded"
)

// programs are the paths of what the day runs.
type programs struct{ worker, python, backendPython, sdk, shop string }

func findPrograms(t *testing.T) (p programs) {
	var err error
	if *workerRelease == "" {
		p.worker = filepath.Join(t.TempDir(), "statefun-kafka")
		err = process.Build(t.Context(), p.worker)
	} else {
		p.worker, err = process.BuildReleased(t.Context(), root, *workerRelease)
	}
	must(t, err)
	p.python, err = sdks.DataLibraries(t.Context())
	must(t, err)
	p.backendPython, err = sdks.WebLibraries(t.Context())
	must(t, err)
	// Python starts dozens of times. With copies, it can keep their bytecode outside the checkout.
	p.shop, p.sdk = filepath.Join(t.TempDir(), "shop.py"), t.TempDir()
	output(t, exec.Command("cp", "shop.py", p.shop))
	if *sdkRelease == "" {
		must(t, os.CopyFS(p.sdk, os.DirFS(root+"/python/src")))
	} else {
		packed := filepath.Join(p.sdk, "sources.tar")
		output(t, exec.Command("git", "-C", root, "archive", "--output", packed, *sdkRelease+":python/src"))
		output(t, exec.Command("tar", "-xf", packed, "-C", p.sdk))
	}
	return p
}

// startBroker starts a version of Kafka, or the embedded broker, and gives its address.
func (p programs) startBroker(t *testing.T, version string, flags ...string) string {
	if version != embedded {
		broker, err := realkafka.Start(t.Context(), realkafka.Options{Version: version, Warm: true})
		must(t, err)
		t.Cleanup(func() { must(t, broker.Stop()) })
		return broker.Addr()
	}
	cmd := exec.Command(p.worker, append([]string{"broker", "--addr", "127.0.0.1:0"}, flags...)...)
	address, err := process.Run(t, t.TempDir(), "broker", cmd).AwaitAttribute(t.Context(), "broker")
	must(t, err)
	return address
}

func output(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
