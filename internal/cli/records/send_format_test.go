package records_test

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// What a module says of the keys and values of a topic holds for those who write to it and read it by hand, too.
func TestRecordsAreSentAndShownInTheFormatOfTheirTopic(t *testing.T) {
	virtual.Test(t, testRecordsAreSentAndShownInTheFormatOfTheirTopic)
}

func testRecordsAreSentAndShownInTheFormatOfTheirTopic(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	text := strings.Replace(clitest.Greeter, "    - topic: names\n", "    - topic: names\n      keyFormat: long\n      valueFormat: text\n", 1)
	path := clitest.WriteModule(t, text, addr)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "44=hello"})
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "--topic", "names", "--from-start", "--max", "1"})
	if want := `"\x00\x00\x00\x00\x00\x00\x00,"=hello` + "\n"; out != want {
		t.Errorf("the topic has %q, want %q", out, want)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"tail", "-m", path, "--topic", "names", "--from-start", "--max", "1"})
	if out != "44=hello\n" {
		t.Errorf("by the module it is %q", out)
	}
	_, stderr := clitest.Run(t, clitest.ExitUsage, []string{"send", "-m", path, "ada=hello"})
	clitest.Has(t, stderr, `"ada"`, "whole number")
}

func TestSendWarnsOfRecordsThatDoNotReachTheIDOfTheirKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
		keys := "    - topic: names\n      valueFormat: json\n      id: {field: user}\n      typeFrom: {field: type}\n      types: {hello: a/Hello}\n" +
			"      otherTypes: skip\n"
		path := clitest.WriteModule(t, strings.Replace(clitest.Greeter, "    - topic: names\n", keys, 1), addr)
		if _, stderr := clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "--json", `{"value":{"type":"hello","user":7}}`}); strings.Contains(stderr, "a record") {
			t.Errorf("a good record: %s", stderr)
		}
		_, stderr := clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, `ada={"type":"hello","user":"bob"}`, `ada={"type":"hello"}`, `ada={"type":"bye"}`})
		clitest.Has(t, stderr, "not its key", "field user of the value, which is missing", "will be skipped")
		_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"send", "-m", path, `{"user":7}`})
		clitest.Has(t, stderr, `--json '{"value":{"user":7}}'`)
	})
}
