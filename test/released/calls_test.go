package released

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// savedFunctions are those of testdata/shop.py, and goFunction is that of testdata/till.
var savedFunctions = []string{"shop/day", "shop/order", "shop/queue", "shop/stock"}

const goFunction = "go/till"

// TestSavedCallsOfReleasesAreEqual saves calls with the worker and the SDKs of a release, and
// rehearses the same functions on today's SDKs.
func TestSavedCallsOfReleasesAreEqual(t *testing.T) {
	t.Parallel()
	program, shop, till := workerToday(t), serveShop(t, today(t, "python/src")), serveTill(t, root)
	var o outcome
	for _, release := range process.ReleasesSince(process.FifthRelease) {
		files := saveCalls(t, release)
		for _, function := range savedFunctions {
			o.rehearse(t, program, release, files[function], shop)
		}
		o.rehearse(t, program, release, files[goFunction], till)
	}
	o.check(t, "rehearse")
}

// rehearse adds a failure for each difference.
func (o *outcome) rehearse(t *testing.T, program, release, file, url string) {
	t.Helper()
	cmd := command(t, "", program, "rehearse", "--calls", file, "--url", url, "--output", "json")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	var report struct {
		NotRehearsed map[string]int
		Differences  []struct {
			Kind, Function, Where string
			Example               struct{ ID, Before, Now string }
		}
	}
	if json.Unmarshal(out, &report) != nil || len(report.NotRehearsed) > 0 || err != nil && len(report.Differences) == 0 {
		t.Fatalf("%s has not compared all calls of %s: %v\n%s", cmd, release, err, out)
	}
	for _, d := range report.Differences {
		o.failures = append(o.failures, fmt.Sprintf("%s %s %s - %s %+v", release, d.Function, d.Where, d.Kind, d.Example))
	}
}

func serveShop(t *testing.T, sdk string) (url string) {
	t.Helper()
	address := realkafka.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	server := process.Run(t, t.TempDir(), "shop", python(t, sdks.PythonTools, sdk, "testdata", "statefun_kafka", "serve", "shop.py", "--port", port))
	if server.Await(t.Context(), "served at") == "" {
		t.Fatal("the Python functions have not started")
	}
	return "http://" + address + "/"
}

// serveTill builds the Go function with the SDK of a tree.
func serveTill(t *testing.T, tree string) (url string) {
	t.Helper()
	program := filepath.Join(t.TempDir(), "till")
	output(t, command(t, tree, "go", "build", "-trimpath", "-o", program, today(t, "test/released/testdata/till/main.go")))
	address := process.Run(t, t.TempDir(), "till", command(t, "", program)).AwaitMatch(t.Context(), regexp.MustCompile(`listening=(\S+)`))
	if address == nil {
		t.Fatal("the Go function has not started")
	}
	return "http://" + address[1] + "/"
}

const moduleEnd = `---
kind: statefun-kafka.v1/application
spec: {id: shop, partitions: 1, recording: {functions: [shop/*, go/*]}}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: go/*, urlPathTemplate: %q}
`

// saveCalls runs the shop on a release, and returns a file of calls for each function.
func saveCalls(t *testing.T, release string) map[string]string {
	t.Helper()
	tree, program, web := process.Unpack(t, root, release), workerOf(t, release), realkafka.FreeAddress(t)
	sdk, folder := filepath.Join(tree, "python/src"), t.TempDir()
	module := output(t, python(t, sdks.PythonTools, sdk, "testdata", "statefun_kafka", "module", "shop.py",
		"--brokers", "replaced-by-dev.invalid:9092", "--url", serveShop(t, sdk), "--web-addr", web))
	must(t, os.WriteFile(filepath.Join(folder, "module.yaml"), fmt.Appendf(module, moduleEnd, serveTill(t, tree)), 0o600))
	worker := process.Run(t, folder, "worker", command(t, folder, program, "dev",
		"--module=module.yaml", "--log-format=json", "--broker-addr=127.0.0.1:0", "--admin-addr=127.0.0.1:0"))
	defer worker.Kill()
	_, admin := worker.AwaitDev(t)
	post(t, web+"/shop/order/web", `{"story":"declined"}`, http.StatusUnprocessableEntity)
	post(t, web+"/shop/day/monday", `{"story":"all"}`, http.StatusOK)
	post(t, web+"/shop/day/monday", `{"story":"another"}`, http.StatusConflict)
	files := map[string]string{}
	for _, function := range append([]string{goFunction}, savedFunctions...) {
		files[function] = filepath.Join(t.TempDir(), "calls.jsonl")
		output(t, command(t, folder, program, "calls", "--admin", "http://"+admin, "--function", function, "--limit=0", "--save", files[function]))
	}
	return files
}

// post starts a run and waits for its end. If the worker stops waiting first, the same start asks again.
func post(t *testing.T, address, body string, want int) {
	t.Helper()
	pending := []int{http.StatusAccepted, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	wait.Until(t, "the answer of "+address, func() bool {
		request, err := http.NewRequestWithContext(wait.Context(t), http.MethodPost, "http://"+address, strings.NewReader(body))
		must(t, err)
		request.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(request)
		must(t, err)
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		must(t, err)
		if answer.StatusCode != want && !slices.Contains(pending, answer.StatusCode) {
			t.Fatalf("%s answers %s with %d, want %d: %s", address, body, answer.StatusCode, want, text)
		}
		return answer.StatusCode == want
	})
}
