package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// library is an application whose function adds each title to a map, and then publishes all titles in the map.
type library struct {
	*app
	current, released string   // programs
	documents         []string // of the module
}

var libraryShelves = []string{"ada", "bob", "eve", "joe", "sue"}

func newLibrary(t *testing.T, c *cluster, released string) *library {
	l := &library{app: newApp(t, c), current: needProgram(t), released: released}
	c.createTopic(t, l.topic("titles"), 2)
	c.createTopic(t, l.topic("lists"), 1)
	title, lists := statefun.Text("library/title"), l.topic("lists")
	books := statefun.MapOf("books", title, statefun.ExpireAfterWrite(24*time.Hour))
	handler, err := statefun.NewHandler(statefun.Function{Type: "library/shelf", States: []statefun.State{books},
		Invoke: statefun.ByType(statefun.On(title, func(ctx *statefun.Context, added string) error {
			books.Set(ctx, added, strings.ToUpper(added))
			all, err := books.Range(ctx, statefun.Range{Limit: 100})
			if err == nil {
				ctx.Egress("library/lists", statefun.KafkaRecord{Topic: lists, Key: ctx.Self().ID, Value: fmt.Append(nil, all)})
			}
			return err
		}))})
	if err != nil {
		t.Fatal(err)
	}
	l.documents = []string{endpoint("library/*", serve(t, handler).url()),
		ingress("library/titles", ingressTopic{"titles", "library/title", []string{"library/shelf"}}), egress("library/lists")}
	l.setModule(l.documents...)
	return l
}

// with returns the application under a program. With a suffix, it returns another application.
func (l *library) with(program, suffix string) *app {
	other := *l.app
	other.program, other.id = program, l.id+suffix
	return &other
}

func (l *library) add(title string) {
	for _, id := range libraryShelves {
		l.cluster.send(l.t, &kgo.Record{Topic: l.topic("titles"), Key: []byte(id), Value: []byte(title)})
	}
}

// file runs a command that writes a file, and returns the file's path.
func (a *app) file(name, command string, args ...string) string {
	a.t.Helper()
	path := filepath.Join(a.t.TempDir(), name)
	a.run(0, command, append(args, path)...)
	return path
}

// refuses runs a command that must fail for a reason.
func (a *app) refuses(reason, command string, args ...string) {
	a.t.Helper()
	if said := a.run(1, command, args...); !strings.Contains(said, reason) {
		a.t.Errorf("%s %q does not say %q:\n%s", command, args, reason, said)
	}
}

// TestAReleaseKeepsMaps rolls an application with maps back to the last release without them, and forth again.
func TestAReleaseKeepsMaps(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{embedded, kafka44} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			aReleaseKeepsMaps(t, newLibrary(t, needBroker(t, kind), needRelease(t, process.FifthRelease)))
		})
	}
}

func aReleaseKeepsMaps(t *testing.T, l *library) {
	lists := l.cluster.read(t, l.topic("lists"))
	l.setModule(append(l.documents, "kind: statefun-kafka.v1/requires\nspec: {features: [map-state]}\n")...)
	w := l.startReady()
	l.add("a")
	l.add("b")
	lists.AwaitRecords(t, 2*len(libraryShelves))
	w.stop()
	export := l.file("new.jsonl", "state", "export")
	if got := exported(t, export); len(got) != 2*len(libraryShelves) || !strings.Contains(got[0], `"expires"`) {
		t.Fatalf("the export has %q", got)
	}
	w = l.with(l.released, "").start()
	w.awaitLine(t, "statefun-kafka.v1/requires")
	if code := w.exit(t); code != 2 {
		t.Fatalf("the release ended with %d over a module that requires maps, want 2", code)
	}

	l.setModule(l.documents...)
	old := l.with(l.released, "")
	w = old.startReady()
	l.add("c")
	w.awaitLine(t, `"status":429`)
	l.refuses("runs an older version, which has no maps", "state", "import", export, "--admin", "http://"+w.address())
	w.stop()
	old.rescale(0, "--partitions", "3")
	l.rescale(0, "--verify-only")
	l.rescale(0, "--partitions", "2")
	l.checkFiles(export)

	l.run(0, "state", "import", l.write(exported(t, export)[:1])) // its map keeps the other entry
	w = l.startReady()
	lists.AwaitRecords(t, 3*len(libraryShelves))
	w.stop()
	for _, id := range libraryShelves {
		if got := lists.Of(l.topic("lists"), id); len(got) != 3 || string(got[2].Value) != "[{a A} {b B} {c C}]" {
			t.Errorf("%s has published %d lists, the last being %s", id, len(got), got[len(got)-1].Value)
		}
	}
}

// checkFiles gives each program the files of the other. Backups keep all entries, and exports are refused.
func (l *library) checkFiles(export string) {
	old, want := l.with(l.released, ""), exported(l.t, export)
	l.with(l.released, "-back").run(0, "restore", l.file("new.backup", "backup"))
	l.with(l.current, "-forth").run(0, "restore", old.file("old.backup", "backup"))

	old.refuses("the file has version 2", "state", "import", export)
	old.refuses("the file has version 2", "state", "import", l.file("new.parquet", "state", "export"))
	old.refuses("the type is missing", "state", "import", l.write(want)) // without the first line
	l.refuses("state books of library/shelf is a map", "state", "import", old.file("old.jsonl", "state", "export"))

	for _, suffix := range []string{"", "-back", "-forth"} {
		if got := exported(l.t, l.with(l.current, suffix).file("states.jsonl", "state", "export")); !slices.Equal(got, want) {
			l.t.Errorf("application %s has\n%s\nwant\n%s", l.id+suffix, strings.Join(got, ""), strings.Join(want, ""))
		}
	}
}

func (l *library) write(lines []string) string {
	path := filepath.Join(l.t.TempDir(), "lines.jsonl")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600); err != nil {
		l.t.Fatal(err)
	}
	return path
}

// TestMapsGoOnWithARelease lets a release that has maps and this version add to the same maps: on one
// state folder, in one group, and after a rollback. Each then reads the files of the other.
func TestMapsGoOnWithARelease(t *testing.T) {
	t.Parallel()
	onEachRelease(t, process.SixthRelease, func(t *testing.T, c *cluster, released string) {
		l := newLibrary(t, c, released)
		lists := c.read(t, l.topic("lists"))
		var entries []string
		add := func(title string) {
			l.add(title)
			entries = append(entries, fmt.Sprintf("{%s %s}", title, strings.ToUpper(title)))
			lists.AwaitRecords(t, len(entries)*len(libraryShelves))
			for _, id := range libraryShelves {
				if got := lists.Of(l.topic("lists"), id); len(got) != len(entries) || string(got[len(got)-1].Value) != fmt.Sprint(entries) {
					t.Fatalf("%s has published %d lists, the last being %s, want %s", id, len(got), got[len(got)-1].Value, entries)
				}
			}
		}
		old := l.with(released, "")
		w := old.startReady()
		add("a")
		w.stop()
		w = l.startReady()
		add("b")
		old.worker, old.folder = "beside", filepath.Join(t.TempDir(), "state")
		beside := old.startReady()
		wait.Until(t, "both versions to run partitions", func() bool { return w.running() > 0 && beside.running() > 0 })
		add("c")
		beside.stop()
		w.stop()
		w = l.with(released, "").startReady()
		add("d")
		w.stop()
		l.passFiles("-forth", released, l.current, len(entries))
		l.passFiles("-back", l.current, released, len(entries))
	})
}

// passFiles fills new applications by one program from the backup and the exports of another one.
func (l *library) passFiles(suffix, from, to string, titles int) {
	source := l.with(from, "")
	export := source.file("states.jsonl", "state", "export")
	want := exported(l.t, export)
	if len(want) != titles*len(libraryShelves) {
		l.t.Fatalf("the export has %q, want %d entries for each shelf", want, titles)
	}
	for name, fill := range map[string][]string{
		"-backup":  {"restore", source.file("all.backup", "backup")},
		"-lines":   {"state", "import", export},
		"-parquet": {"state", "import", source.file("states.parquet", "state", "export")},
	} {
		target := l.with(to, suffix+name)
		target.run(0, fill[0], fill[1:]...)
		if got := exported(l.t, target.file("states.jsonl", "state", "export")); !slices.Equal(got, want) {
			l.t.Errorf("application %s has\n%s\nwant\n%s", target.id, strings.Join(got, ""), strings.Join(want, ""))
		}
	}
}
