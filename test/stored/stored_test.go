package stored

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const root = "../.."

var records = flag.Bool("record", false, "let each chosen release write its archive anew, before it is tested")

var today programs

func TestMain(m *testing.M) {
	process.AtOnce(4)
	folder, err := os.MkdirTemp("", "statefun-stored-")
	today = programs{worker: filepath.Join(folder, "statefun-kafka"), functions: filepath.Join(folder, "functions"), pythonPath: root + "/python/src"}
	if err == nil {
		err = process.Build(context.Background(), today.worker)
	}
	if err == nil {
		err = buildFunctions("testdata/functions", today.functions)
	}
	code := 1
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintln(os.Stderr, err)
	}
	_ = os.RemoveAll(folder)
	os.Exit(code)
}

func TestThePreviousReleaseHasAnArchive(t *testing.T) {
	if last := commits[release(len(commits))]; last != process.Previous {
		t.Errorf("the newest archive is of %s, and the previous release is %s: record it as doc.go says", last, process.Previous)
	}
}

// TestArchives opens each archive in each way in which a team can come to today's version.
func TestArchives(t *testing.T) {
	ways := []struct {
		name  string
		since release
		test  func(*application)
	}{
		{"folder", 1, withTheStateFolder},
		{"changelog", 1, withoutTheStateFolder},
		{"rescale", 1, afterAKilledRescale},
		{"backup", withAdmin, fromTheBackup},
		{"export", withAdmin, fromTheExports},
	}
	for _, r := range slices.Sorted(maps.Keys(commits)) {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			if *records {
				record(t, r)
			}
			for _, way := range ways {
				if r >= way.since {
					t.Run(way.name, func(t *testing.T) { way.test(unpack(t, r)) })
				}
			}
		})
	}
}

func unpack(t *testing.T, r release) *application {
	a := &application{t: t, programs: today, release: r, folder: t.TempDir(), id: applicationID, partitions: partitions}
	a.run(exec.Command("tar", "-xzf", r.archive(), "-C", a.folder))
	text, err := os.ReadFile(a.path("notes.json"))
	must(t, err)
	must(t, json.Unmarshal(text, &a.notes))
	return a
}

func withTheStateFolder(a *application) {
	a.startBroker("broker")
	a.checkRows()
	a.checkExport()
	stored := a.changelogSize()
	a.start(a.path("state"))
	// A worker also reads the rows that it writes to take a partition over.
	if rows, found := a.worker.Metric("statefun_worker_restored_rows_total"); !found || rows > a.changelogSize()-stored {
		a.t.Errorf("the worker has restored %v rows, although its state folder is up to date", rows)
	}
	a.goOn()
	a.rehearse()
}

func withoutTheStateFolder(a *application) {
	a.startBroker("broker")
	a.start(a.t.TempDir())
	a.goOn()
}

func afterAKilledRescale(a *application) {
	a.startBroker("rescaling")
	a.partitions = 3
	a.run(a.command("rescale", "--partitions", fmt.Sprint(a.partitions), "--fence"))
	a.checkExport()
	a.start(a.path("state"))
	a.goOn()
}

// fromTheBackup keeps only the input and the output of the application.
func fromTheBackup(a *application) {
	a.startBroker("broker")
	_, err := a.admin.DeleteTopics(wait.Context(a.t), a.ownTopics()...)
	must(a.t, err)
	_, err = a.admin.DeleteGroup(wait.Context(a.t), a.id)
	must(a.t, err)
	a.run(a.command("restore", a.path("backup.gz")))
	a.checkExport()
	a.start(a.t.TempDir())
	a.goOn()
}

func fromTheExports(a *application) {
	a.startBroker("broker")
	for i, file := range exportFiles {
		a.id = fmt.Sprint("copy", i)
		a.run(a.command("state", "import", a.path(file)))
		a.checkExport()
	}
}

// goOn plays the second half of the stories.
func (a *application) goOn() {
	for _, s := range storiesOf(a.release) {
		if !slices.Contains(s.lostIn, filepath.Base(a.t.Name())) {
			s.goOn(a)
		}
		if s.laterPath != "" {
			a.checkKey(s.laterPath)
		}
	}
	must(a.t, a.worker.Stop())
	a.checkOutput()
}

var exportFiles = []string{"export.jsonl", "export.parquet"}

// checkExport compares today's export of the application with the one that the release has written.
func (a *application) checkExport() {
	a.t.Helper()
	path := filepath.Join(a.t.TempDir(), "export.jsonl")
	a.run(a.command("state", "export", path))
	got := a.exported(path)
	if a.release < withAdmin { // It could not export.
		for _, id := range someIDs("count") {
			twice := exportedValue{Function: "plain/script", ID: id, State: "visits", Type: "io.statefun.types/long", Bytes: "CQIAAAAAAAAA"}
			if !got[twice] {
				a.t.Errorf("today's export lacks %+v", twice)
			}
		}
		return
	}
	want := a.exported(a.path("export.jsonl"))
	for line := range want {
		if !got[line] {
			a.t.Errorf("today's export lacks %+v", line)
		}
	}
	for line := range got {
		if !want[line] {
			a.t.Errorf("the release's export lacks %+v", line)
		}
	}
}

// exportedValue has the keys of an export's line that an import stores.
type exportedValue struct {
	Function, ID, State, Type, Key, KeyType, EntryType, Bytes string
	Expires                                                   time.Time
}

// exported leaves out what has expired, as an export may.
func (a *application) exported(path string) map[exportedValue]bool {
	text, err := os.ReadFile(path)
	must(a.t, err)
	values := map[exportedValue]bool{}
	for _, line := range slices.Collect(strings.Lines(string(text)))[1:] {
		var v exportedValue
		must(a.t, json.Unmarshal([]byte(line), &v))
		if v.Expires.IsZero() || v.Expires.After(time.Now()) {
			values[v] = true
		}
	}
	return values
}

// rehearsedIn are the functions whose calls an archive has as files. Calls for which today's SDK
// chooses a newer format of the journal are not among them: the starts of 0.4.0, and older retries.
func rehearsedIn(r release) (functions []string) {
	for function, since := range map[string]release{
		"plain/script": withRecording, "py/script": withRecording, "py/dataclass": withRecording,
		"py/refund": withSteps, "py/approval": withSteps, "py/booking": withVersions,
		"plain/maps": withMaps, "py/maps": withMaps, "plain/driver": withWindows, "py/driver": withWindows,
		"py/saga": withSpentKeys, "sf/cart": withSF, "sf/refund": withSF,
	} {
		if r >= since {
			functions = append(functions, function)
		}
	}
	return functions
}

func callsFile(function string) string {
	return "calls-" + strings.ReplaceAll(function, "/", "-") + ".jsonl"
}

// dropForcedRetry removes the call in which 0.9.0 has retried a run past its compensation, which is
// refused today. The calls behind it stay.
func (a *application) dropForcedRetry(file string) {
	text, err := os.ReadFile(file)
	must(a.t, err)
	kept := slices.DeleteFunc(slices.Collect(strings.Lines(string(text))), func(line string) bool { return strings.Contains(line, `workflow/Retry"`) })
	must(a.t, os.WriteFile(file, []byte(strings.Join(kept, "")), 0o600))
}

// rehearse wants today's SDKs to answer the saved calls as those of the release did.
func (a *application) rehearse() {
	hosts := map[string]string{"plain": "plain.invalid", "py": "python.invalid", "sf": "sf.invalid"}
	for _, function := range rehearsedIn(a.release) {
		namespace, _, _ := strings.Cut(function, "/")
		if function == "py/saga" {
			a.dropForcedRetry(a.path(callsFile(function)))
		}
		out := a.run(exec.Command(a.programs.worker, "rehearse", "--calls", a.path(callsFile(function)),
			"--url", "http://"+a.addresses[hosts[namespace]]+"/", "--pause=1ms", "--output=json"))
		var report struct{ Calls, Equal int }
		if must(a.t, json.Unmarshal([]byte(out), &report)); report.Calls == 0 || report.Equal != report.Calls {
			a.t.Errorf("not all saved calls of %s are equal: %s", function, out)
		}
	}
}
