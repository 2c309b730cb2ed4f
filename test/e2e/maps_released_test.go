package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// library is an application whose function adds each title to a map, and then publishes all titles in the map.
type library struct{ *app }

var libraryShelves = []string{"ada", "bob", "eve", "joe", "sue"}

func newLibrary(t *testing.T, c *cluster) *library {
	l := &library{newApp(t, c)}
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
	l.setModule(endpoint("library/*", serve(t, handler).url()),
		ingress("library/titles", ingressTopic{"titles", "library/title", []string{"library/shelf"}}), egress("library/lists"))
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

// TestMapsGoOnWithARelease lets the previous release and this version add to the same maps: on one
// state folder, in one group, and after a rollback. Each then reads the files of the other.
func TestMapsGoOnWithARelease(t *testing.T) {
	t.Parallel()
	withPreviousProgram(t, func(t *testing.T, c *cluster, released string) {
		l := newLibrary(t, c)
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
		l.passFiles("-forth", released, l.program, len(entries))
		l.passFiles("-back", l.program, released, len(entries))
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
