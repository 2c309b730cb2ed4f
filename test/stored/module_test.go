package stored

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// plainModule is for the functions of package statefun. Its topics have more partitions than the
// application, so their records also go through the mailbox.
const plainModule = `kind: io.statefun.endpoints.v2/http
spec:
  functions: plain/*
  urlPathTemplate: http://plain.invalid/
  transport: {type: io.statefun.transports.v1/async, call: 2s}
---
kind: io.statefun.kafka.v1/egress
spec: {id: plain/kafka, address: "broker.invalid:9092", deliverySemantic: {type: exactly-once, transactionTimeout: 1min}}
---
kind: io.statefun.kafka.v1/egress
spec: {id: plain/abroad, address: "abroad.invalid:9092", deliverySemantic: {type: at-least-once}}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: plain/input
  address: broker.invalid:9092
  consumerGroupId: stored
  startupPosition: {type: earliest}
  topics:
    - {topic: commands, valueType: plain/Command, targets: [plain/script]}
    - {topic: stuck, valueType: plain/Command, targets: [plain/stuck]}
    - {topic: books, valueType: plain/Command, targets: [plain/maps]}
    - {topic: fares, valueType: plain/Fare, targets: [plain/driver]}
    - {topic: numbers, valueType: plain/Command, targets: [plain/script]}
`

const httpModule = `kind: statefun-kafka.v1/http-egress
spec: {id: plain/bank, url: "http://bank.invalid/", maxAttempts: 1000, giveUpAfter: 36500d}
---
kind: statefun-kafka.v1/http-ingress
spec: {listen: "127.0.0.1:0", keepAnswers: 36500d, functions: [{function: plain/script, valueType: plain/Command}]}
`

// writeModule gives the archive its module, in which hosts that end in .invalid stand for the
// addresses of a run.
func (a *application) writeModule(firstTick time.Time) {
	settings := "partitions: PARTITIONS"
	if a.release >= withRecording {
		settings += ", recording: {functions: [plain/*, py/*, sf/*]}"
	}
	documents := []string{"kind: statefun-kafka.v1/application\nspec: {" + settings + "}\n", plainModule}
	if a.release >= withHTTP {
		documents = append(documents, httpModule)
	}
	if a.release >= withPython {
		documents = append(documents, a.run(a.python("module", "--brokers", brokerHost, "--url", "http://python.invalid/")))
	}
	if a.release >= withSchedules {
		documents = append(documents, fmt.Sprintf("kind: statefun-kafka.v1/schedule\nspec: {id: py/yearly, cron: %q, function: py/clock, missed: all}\n",
			firstTick.UTC().Format("4 15 2 1 *")))
	}
	if a.release >= withSF {
		documents = append(documents, a.run(exec.Command(a.functions, "module", "--brokers", brokerHost, "--url", "http://sf.invalid/")))
	}
	must(a.t, os.WriteFile(a.path("module.yaml"), []byte(strings.Join(documents, "---\n")), 0o600))
}

// module is a file with the archive's module for this run.
func (a *application) module() string {
	stored, err := os.ReadFile(a.path("module.yaml"))
	must(a.t, err)
	text := strings.Replace(string(stored), "PARTITIONS", fmt.Sprint(a.partitions), 1)
	text = strings.ReplaceAll(text, `giveUpAfter: "365d"`, `giveUpAfter: "36500d"`) // of the steps in generated modules
	for host, address := range a.addresses {
		text = strings.ReplaceAll(text, host, address)
	}
	if !a.recording || a.release >= withKeyFormats { // the manual's upgrade step for keys that are not UTF-8
		text = strings.Replace(text, "topic: numbers,", "topic: numbers, keyFormat: lossy-text,", 1)
	}
	path := filepath.Join(a.t.TempDir(), "module.yaml")
	must(a.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

var inputTopic = regexp.MustCompile(`topic: "?([a-z-]+)`)

// createTopics creates the output topic, and those that the module reads.
func (a *application) createTopics() {
	module, err := os.ReadFile(a.path("module.yaml"))
	must(a.t, err)
	counts := map[string]int32{outputTopic: 1}
	for _, match := range inputTopic.FindAllSubmatch(module, -1) {
		counts[string(match[1])] = a.partitions + 1
	}
	for topic, count := range counts {
		_, err := a.admin.CreateTopic(a.t.Context(), count, 1, nil, topic)
		must(a.t, err)
	}
}
