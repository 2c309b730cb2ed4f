package stored

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	partitions = 2

	// The programs in testdata have the same two durations.
	soon    = 2 * time.Minute
	century = 100 * 365 * 24 * time.Hour
)

// record lets a release play the first half of each story, and writes its archive.
func record(t *testing.T, r release) {
	a := &application{t: t, programs: buildRelease(t, r), release: r, recording: true, folder: t.TempDir(), id: applicationID, partitions: partitions}
	firstTick := time.Now().Add(soon + time.Minute).Truncate(time.Minute)
	a.notes = notes{Keys: map[string]string{}, Tick: fmt.Sprint(firstTick.Unix())}
	must(t, os.Mkdir(a.path("files"), 0o700))
	a.writeModule(firstTick)
	a.startBroker("broker")
	a.createTopics()
	a.startRefusingProxy()
	a.start(a.path("state"))
	for _, s := range storiesOf(r) {
		s.store(a)
	}
	for _, function := range rehearsedIn(r) {
		a.operate("calls", "--function", function, "--limit=0", "--save", a.path(callsFile(function)))
	}
	must(t, a.worker.Stop())
	due := time.Now().Add(soon)
	a.checkOutput() // This also shows that the recording was quick enough for its timers.
	a.notes.Output = maps.Clone(a.output.want)

	a.checkRows()
	a.keepRecords()
	if r >= withAdmin {
		a.run(a.command("backup", a.path("backup.gz")))
		for _, file := range exportFiles {
			a.run(a.command("state", "export", a.path(file)))
		}
	}
	a.broker.Close()
	a.killRescale()
	time.Sleep(max(time.Until(due), time.Until(firstTick)))
	a.noteLaterKeys()
	text, err := json.MarshalIndent(a.notes, "", " ")
	must(t, err)
	must(t, os.WriteFile(a.path("notes.json"), text, 0o600))
	if t.Failed() {
		t.FailNow()
	}
	a.run(exec.Command("tar", "--owner=0", "--group=0", "--numeric-owner", "-czf", r.archive(), "-C", a.folder, "."))
}

// buildRelease builds the programs of a release from the git history.
func buildRelease(t *testing.T, r release) programs {
	worker, err := process.BuildReleased(t.Context(), root, commits[r])
	must(t, err)
	tree := process.Unpack(t, root, commits[r])
	sources := filepath.Join(tree, "stored-functions")
	must(t, os.CopyFS(sources, os.DirFS("testdata/functions")))
	for file, since := range map[string]release{"maps.go": withMaps, "windows.go": withWindows, "sf.go": withSF} {
		if r < since {
			must(t, os.Remove(filepath.Join(sources, file)))
		}
	}
	functions := filepath.Join(t.TempDir(), "functions")
	must(t, buildFunctions(sources, functions))
	return programs{worker: worker, functions: functions, pythonPath: filepath.Join(tree, "python/src")}
}

func buildFunctions(sources, path string) error {
	if out, err := exec.Command("go", "-C", sources, "build", "-trimpath", "-o", path, ".").CombinedOutput(); err != nil {
		return fmt.Errorf("build the functions in %s: %w\n%s", sources, err, out)
	}
	return nil
}

// startRefusingProxy stands in for the ACLs that the embedded broker lacks.
func (a *application) startRefusingProxy() {
	deny := func(request kmsg.Request) func(kmsg.Response) {
		produce := request.(*kmsg.ProduceRequest)
		var refusals []kmsg.ProduceResponseTopic
		produce.Topics = slices.DeleteFunc(produce.Topics, func(topic kmsg.ProduceRequestTopic) bool {
			_, refused := a.refused.Load(topic.TopicID)
			if refused {
				refusal := kmsg.ProduceResponseTopic{TopicID: topic.TopicID}
				for _, p := range topic.Partitions {
					refusal.Partitions = append(refusal.Partitions,
						kmsg.ProduceResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.TopicAuthorizationFailed.Code})
				}
				refusals = append(refusals, refusal)
			}
			return refused
		})
		return func(response kmsg.Response) {
			produced := response.(*kmsg.ProduceResponse)
			produced.Topics = append(produced.Topics, refusals...)
		}
	}
	way, err := proxy.ListenKafka(a.broker.Addr(),
		proxy.Filter{Alone: true, Exchange: map[kmsg.Key]func(kmsg.Request) func(kmsg.Response){kmsg.Produce: deny}})
	must(a.t, err)
	a.t.Cleanup(way.Close)
	a.addresses[brokerHost] = way.Addr()
}

// refuse makes one of the application's topics refuse all records for the rest of the recording.
func (a *application) refuse(role string) {
	topics, err := a.admin.ListTopics(wait.Context(a.t), a.id+"-"+role)
	must(a.t, err)
	a.refused.Store([16]byte(topics[a.id+"-"+role].ID), true)
}

// keepRecords turns off the retention of the topics that have one of their own.
func (a *application) keepRecords() {
	changed, err := a.admin.AlterTopicConfigs(wait.Context(a.t), []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, a.ownTopics()...)
	must(a.t, err)
	for _, topic := range changed {
		must(a.t, topic.Err)
	}
}

func (a *application) ownTopics() (names []string) {
	topics, err := a.admin.ListTopics(wait.Context(a.t))
	must(a.t, err)
	for _, name := range topics.Names() {
		if strings.HasPrefix(name, a.id+"-") {
			names = append(names, name)
		}
	}
	return names
}

// noteLaterKeys lets the release go on with a copy. That tells the idempotency keys of its runs' next
// requests, which today's SDKs have to compute from the journals.
func (a *application) noteLaterKeys() {
	if a.release < withWorkflows {
		return
	}
	later := &application{t: a.t, programs: a.programs, release: a.release, folder: a.t.TempDir(), id: a.id, partitions: partitions, notes: a.notes}
	must(a.t, os.CopyFS(later.folder, os.DirFS(a.folder)))
	later.startBroker("broker")
	later.start(later.path("state"))
	for _, s := range storiesOf(a.release) {
		if s.laterPath != "" {
			later.noteKey(s.laterPath)
		}
	}
	must(a.t, later.worker.Stop())
}

// killRescale starts a rescale on a copy of the broker, and kills it when it has created its topics.
// The rescale gets no further records from then on, so it cannot end first.
func (a *application) killRescale() {
	must(a.t, os.CopyFS(a.path("rescaling"), os.DirFS(a.path("broker"))))
	a.startBroker("rescaling")
	way := proxy.Start(a.t, a.broker.Addr())
	way.Deliver(kmsg.Fetch, proxy.Delivery{Delay: time.Hour})
	a.addresses[brokerHost], a.partitions = way.Addr(), 5
	rescale := process.Run(a.t, a.t.TempDir(), "rescale", a.command("rescale", "--partitions", fmt.Sprint(a.partitions)))
	wait.Until(a.t, "the rescale to create its topics", func() bool {
		topics, err := a.admin.ListTopics(wait.Context(a.t))
		return err == nil && topics.Has(a.id+"-changelog-g2")
	})
	rescale.Kill()
	a.broker.Close()
}
