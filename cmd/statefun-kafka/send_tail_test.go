package main

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestSentRecordsAreReadBackByTheirType(t *testing.T) {
	virtual.Test(t, testSentRecordsAreReadBackByTheirType)
}

func testSentRecordsAreReadBackByTheirType(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "plain", Partitions: 1})
	path := writeModule(t, greeter, addr)
	out, _ := run(t, exitOK, []string{"send", "-m", path, "ada=hello=you", "bob="})
	has(t, out, "sent 2 records to topic names")
	out, _ = run(t, exitOK, []string{"send", "-m", path, "--ingress", "greeter/names", "--json", `{"key":"eve","value":"hi","headers":{"trace":"7"}}`})
	has(t, out, "sent 1 record to topic names")
	run(t, exitOK, []string{"send", "-m", path}, withInput("x=1\n\n{\"key\":\"y\",\"value\":[1, 2]}\n"))
	run(t, exitOK, []string{"send", "-m", path, "--topic", "plain", "--json", `{"key":"k","value":{"a": 1}}`})

	tail := []string{"tail", "-m", path, "--topic", "names", "--from-start", "--max", "5"}
	if out, _ = run(t, exitOK, tail); out != "ada=hello=you\nbob=\neve=hi\nx=1\ny=[1,2]\n" {
		t.Errorf("read %q", out)
	}
	out, _ = run(t, exitOK, append(tail, "--output", "json"))
	lines := strings.Split(out, "\n")
	third := `^\{"topic":"names","partition":0,"offset":2,"timestamp":"20[^"]*Z","key":"eve","value":"hi","headers":\[\{"name":"trace","value":"7"\}\]\}$`
	if !regexp.MustCompile(third).MatchString(lines[2]) {
		t.Errorf("the third record as JSON is %s", lines[2])
	}
	out, _ = run(t, exitOK, []string{"tail", "-b", addr, "--topic", "names", "--from-start", "--max", "1"})
	if out != "ada=\"\\n\\thello=you\"\n" {
		t.Errorf("without the type %q, want the wrapper's bytes in quotes", out)
	}
	out, _ = run(t, exitOK, []string{"tail", "-b", addr, "--topic", "plain", "--from-start", "--max", "1"})
	if out != "k={\"a\":1}\n" {
		t.Errorf("a value of another type was read as %q", out)
	}
}

func TestNullInJSONIsNoValueAndNoKey(t *testing.T) {
	virtual.Test(t, testNullInJSONIsNoValueAndNoKey)
}

func testNullInJSONIsNoValueAndNoKey(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := writeModule(t, greeter, addr)
	run(t, exitOK, []string{"send", "-m", path, "--json", `{"key":"a","value":null}`, "--json", `{"key":null,"value":"x"}`,
		"--json", `{"value":"y"}`, "--json", `{"key":"","value":"null"}`})
	run(t, exitOK, []string{"send", "-b", addr, "--topic", "names"}, withInput(`{"key":"b","value": null }`+"\n"))
	out, _ := run(t, exitOK, []string{"tail", "-m", path, "--topic", "names", "--from-start", "--max", "5", "--output", "json"})
	fields := regexp.MustCompile(`"key":.*`).FindAllString(out, -1)
	want := `"key":"a","value":null} "key":null,"value":"x"} "key":null,"value":"y"} "key":"","value":"null"} "key":"b","value":null}`
	if got := strings.Join(fields, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestRecordsThatCannotBeSentAreRefusedBeforeAnyIsSent(t *testing.T) {
	virtual.Test(t, testRecordsThatCannotBeSentAreRefusedBeforeAnyIsSent)
}

func testRecordsThatCannotBeSentAreRefusedBeforeAnyIsSent(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := writeModule(t, greeter, addr)
	tests := []struct {
		name string
		args []string
		want string
	}{
		{"no equals sign", []string{"ada=1", "bob"}, `"bob" is not of the form key=value`},
		{"not of the type", []string{"--type", values.Int, "ada=1", "bob=x"}, `value "x" is not a valid io.statefun.types/int`},
		{"no JSON", []string{"--json", "{"}, "record {"},
		{"JSON without a value", []string{"--json", `{"key":"a"}`}, `want {"key":"…","value":…}`},
		{"JSON with an unknown field", []string{"--json", `{"key":"a","value":1,"topic":"x"}`}, `unknown field "topic"`},
		{"two JSON objects", []string{"--json", `{"key":"a","value":1}{}`}, "more than one JSON object"},
		{"unknown ingress", []string{"--ingress", "a/b", "a=1"}, "the module has no ingress a/b: it has greeter/names"},
		{"topic of another ingress", []string{"--ingress", "greeter/names", "--topic", "x", "a=1"}, "does not read topic x: it reads names"},
	}
	for _, tt := range tests {
		if _, stderr := run(t, exitUsage, append([]string{"send", "-m", path}, tt.args...)); !strings.Contains(stderr, tt.want) {
			t.Errorf("%s: lacks %q:\n%s", tt.name, tt.want, stderr)
		}
	}
	if out, _ := run(t, exitOK, []string{"tail", "-b", addr, "--topic", "names", "--from-start", "--timeout", "300ms"}); out != "" {
		t.Errorf("sent after all: %q", out)
	}
}

func TestBadLineIsNamedByNumberAndWhatCameBeforeIsSent(t *testing.T) {
	virtual.Test(t, testBadLineIsNamedByNumberAndWhatCameBeforeIsSent)
}

func testBadLineIsNamedByNumberAndWhatCameBeforeIsSent(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	out, stderr := run(t, exitFailure, []string{"send", "-b", addr, "--topic", "names"}, withInput("a=1\nb=2\nc\nd=4\n"))
	has(t, out, "sent 2 records to topic names")
	has(t, stderr, `line 3: "c" is not of the form key=value`)
}

func TestSeveralIngressTopicsNeedAChoice(t *testing.T) {
	virtual.Test(t, testSeveralIngressTopicsNeedAChoice)
}

func testSeveralIngressTopicsNeedAChoice(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "orders", Partitions: 1})
	text := strings.Replace(greeter, "    - topic: names\n", "    - topic: orders\n      valueType: shop/order\n      targets: [greeter/person]\n    - topic: names\n", 1)
	path := writeModule(t, text, addr)
	_, stderr := run(t, exitUsage, []string{"send", "-m", path, "a=1"})
	has(t, stderr, "several ingress topics: choose one of orders, names with --topic")
	out, _ := run(t, exitOK, []string{"send", "-m", path, "--topic", "orders", "a=1"})
	has(t, out, "topic orders")
}

func TestUnknownTopicIsSaidWithAWayOut(t *testing.T) {
	virtual.Test(t, testUnknownTopicIsSaidWithAWayOut)
}

func testUnknownTopicIsSaidWithAWayOut(t *testing.T) {
	addr := startBroker(t)
	out, stderr := run(t, exitFailure, []string{"send", "-b", addr, "--topic", "nowhere", "a=1"})
	if out != "" {
		t.Errorf("nothing was sent, and it says %q", out)
	}
	has(t, stderr, "topic nowhere does not exist", "kafka-topics.sh --bootstrap-server "+addr+" --create --topic nowhere")
}

func TestTailPrintsOnlyWhatComesAfterItsStart(t *testing.T) {
	virtual.Test(t, testTailPrintsOnlyWhatComesAfterItsStart)
}

func testTailPrintsOnlyWhatComesAfterItsStart(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 2})
	run(t, exitOK, []string{"send", "-b", addr, "-t", "names", "before=1"})
	c := start(t, []string{"tail", "-b", addr, "-t", "names"})
	c.err.await(t, "reading.*brokers.*"+addr)
	run(t, exitOK, []string{"send", "-b", addr, "-t", "names", "after=2"})
	c.out.await(t, "after=2")
	c.stop()
	if code := c.wait(t); code != exitOK || c.out.String() != "after=2\n" {
		t.Fatalf("ended with %d after %q", code, c.out)
	}
}

func TestTailWaitsForATopicAndReadsItFromItsFirstRecord(t *testing.T) {
	virtual.Test(t, testTailWaitsForATopicAndReadsItFromItsFirstRecord)
}

func testTailWaitsForATopicAndReadsItFromItsFirstRecord(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	c := start(t, []string{"tail", "-b", addr, "-t", "greeter-mailbox", "--max", "1"})
	c.err.await(t, "does not exist yet")
	run(t, exitOK, []string{"topics", "-m", writeModule(t, greeter, addr), "--create"})
	run(t, exitOK, []string{"send", "-b", addr, "-t", "greeter-mailbox", "a=1"})
	if code := c.wait(t); code != exitOK || c.out.String() != "a=1\n" {
		t.Fatalf("ended with %d after %q", code, c.out)
	}
}

func TestTailOfATopicThatNobodyCreatesFails(t *testing.T) {
	virtual.Test(t, testTailOfATopicThatNobodyCreatesFails)
}

func testTailOfATopicThatNobodyCreatesFails(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	_, said := run(t, exitFailure, []string{"tail", "--brokers", addr, "--topic", "nmaes"})
	has(t, said, "topic nmaes does not exist, and was not created within 1m0s")
}

func TestTailThatMissesRecordsAtItsTimeOutFails(t *testing.T) {
	virtual.Test(t, testTailThatMissesRecordsAtItsTimeOutFails)
}

func testTailThatMissesRecordsAtItsTimeOutFails(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	run(t, exitOK, []string{"send", "-b", addr, "-t", "names", "a=1"})
	out, stderr := run(t, exitFailure, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "2", "--timeout", "500ms"})
	has(t, out, "a=1")
	has(t, stderr, "topic names: only 1 of 2 records arrived within 500ms")
}

func TestTailWithoutATopicNamesThoseOfTheModule(t *testing.T) {
	t.Parallel()
	_, stderr := run(t, exitUsage, []string{"tail", "-m", writeModule(t, greeter, "127.0.0.1:1")})
	has(t, stderr, "names (ingress), greeter-dead-letter (dead-letter)")
}

func TestBrokerServesItsTopicsUntilStopped(t *testing.T) {
	virtual.Test(t, testBrokerServesItsTopicsUntilStopped)
}

func testBrokerServesItsTopicsUntilStopped(t *testing.T) {
	c := start(t, []string{"broker", "--addr", "127.0.0.1:0", "--topic", "names:2", "--topic", "plain", "--log-format", "text"})
	addr := c.err.await(t, `broker=(127\.0\.0\.1:\d+)`)
	for _, topic := range []string{"names", "plain"} {
		run(t, exitOK, []string{"send", "-b", addr, "-t", topic, "a=1"})
	}
	c.stop()
	if code := c.wait(t); code != exitOK {
		t.Fatalf("ended with %d", code)
	}
	_, stderr := run(t, exitFailure, []string{"send", "-b", addr, "-t", "names", "a=1", "--timeout", "1s"})
	has(t, stderr, "no broker answers at "+addr, "connection refused", "check --brokers", "in the file of --command-config")
	_, stderr = run(t, exitFailure, []string{"send", "-m", writeModule(t, greeter, addr), "a=1", "--timeout", "1s"})
	has(t, stderr, "no broker answers at "+addr, "the security properties of the module")
}

func TestABrokerWhosePortIsTakenNamesTheFlagForAnother(t *testing.T) {
	virtual.Test(t, testABrokerWhosePortIsTakenNamesTheFlagForAnother)
}

func testABrokerWhosePortIsTakenNamesTheFlagForAnother(t *testing.T) {
	addr := startBroker(t)
	_, stderr := run(t, exitFailure, []string{"broker", "--addr", addr})
	has(t, stderr, addr, "another program listens there", "with --addr\n")
	_, stderr = run(t, exitFailure, []string{"dev", "-m", writeModule(t, greeter, addr), "--broker-addr", addr, "--state-dir", t.TempDir()})
	has(t, stderr, addr, "another program listens there", "with --broker-addr\n")
}

func TestBrokerKeepsItsFolder(t *testing.T) {
	virtual.Test(t, testBrokerKeepsItsFolder)
}

func testBrokerKeepsItsFolder(t *testing.T) {
	dir := t.TempDir()
	for i, want := range []string{"a=1\n", "a=1\na=1\n"} {
		c := start(t, []string{"broker", "--addr", "127.0.0.1:0", "--data-dir", dir, "--topic", "names:1", "--log-format", "text"})
		addr := c.err.await(t, `broker=(127\.0\.0\.1:\d+)`)
		has(t, c.err.String(), "not durable")
		run(t, exitOK, []string{"send", "-b", addr, "-t", "names", "a=1"})
		out, _ := run(t, exitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", string(rune('1' + i))})
		if out != want {
			t.Fatalf("round %d read %q, want %q", i, out, want)
		}
		c.stop()
		c.wait(t)
	}
}

func TestStandardInputThatFailsIsAnError(t *testing.T) {
	virtual.Test(t, testStandardInputThatFailsIsAnError)
}

func testStandardInputThatFailsIsAnError(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	broken := func(p *cli.Program) { p.In = io.MultiReader(strings.NewReader("a=1\n"), brokenReader{}) }
	out, stderr := run(t, exitFailure, []string{"send", "-b", addr, "-t", "names"}, broken)
	has(t, out, "sent 1 record")
	has(t, stderr, "read the records")
}

func TestSendFromAnOpenPipeEndsCleanlyWhenStopped(t *testing.T) {
	virtual.Test(t, testSendFromAnOpenPipeEndsCleanlyWhenStopped)
}

func testSendFromAnOpenPipeEndsCleanlyWhenStopped(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	r, w := io.Pipe()
	defer w.Close()
	c := start(t, []string{"send", "-b", addr, "-t", "names"}, func(p *cli.Program) { p.In = r })
	tail := start(t, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "1"})
	if _, err := io.WriteString(w, "a=1\n"); err != nil {
		t.Fatal(err)
	}
	// A line goes out as it comes, not with the end of the input.
	if code := tail.wait(t); code != exitOK {
		t.Fatalf("tail ended with %d", code)
	}
	c.stop()
	if code := c.wait(t); code != exitOK {
		t.Fatalf("ended with %d:\n%s", code, c.err)
	}
	has(t, c.out.String(), "sent 1 record to topic names")
}

type brokenReader struct{}

func (brokenReader) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// Records come from files as editors and shells save them, with byte order marks, in UTF-16, with blank lines.
func TestSendTakesTextAsPeopleSaveIt(t *testing.T) {
	virtual.Test(t, testSendTakesTextAsPeopleSaveIt)
}

func testSendTakesTextAsPeopleSaveIt(t *testing.T) {
	utf16 := func(text string, low, high int) string {
		var b strings.Builder
		for _, c := range "\ufeff" + text {
			b.WriteByte(byte(c >> low))
			b.WriteByte(byte(c >> high))
		}
		return b.String()
	}
	const text = "ada=1\r\n\r\n  \r\n{\"key\":\"bob\",\"value\":2}\r\n"
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	for name, in := range map[string]string{"UTF-8 with a mark": "\ufeff" + text, "UTF-16, low byte first": utf16(text, 0, 8),
		"UTF-16, high byte first": utf16(text, 8, 0)} {
		c := start(t, []string{"send", "-b", addr, "-t", "names"}, withInput(in))
		if code := c.wait(t); code != exitOK {
			t.Errorf("%s: exit code %d: %s", name, code, c.err)
		}
	}
	out, _ := run(t, exitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "6"})
	if out != strings.Repeat("ada=1\nbob=2\n", 3) {
		t.Errorf("the topic has %q", out)
	}
	c := start(t, []string{"send", "-b", addr, "-t", "names"}, withInput(utf16(text, 0, 8)[2:]))
	if code := c.wait(t); code == exitOK {
		t.Error("UTF-16 without a mark was sent")
	}
	has(t, c.err.String(), "save them as UTF-8")
	_, stderr := run(t, exitOK, []string{"send", "-b", addr, "-t", "names"}, withInput("ada=K\xe4se\nbob=K\xe4se\n"))
	if strings.Count(stderr, "not UTF-8 text") != 1 {
		t.Errorf("Latin-1 was sent without one warning: %s", stderr)
	}
}

// What tail has printed can be sent again, as it was: bytes that are no text, headers, and records without a key or a value.
func TestSendTakesWhatTailHasPrinted(t *testing.T) {
	virtual.Test(t, testSendTakesWhatTailHasPrinted)
}

func testSendTakesWhatTailHasPrinted(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "from", Partitions: 1}, broker.Topic{Name: "to", Partitions: 1})
	client, err := virtual.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	records := []*kgo.Record{
		{Topic: "from", Key: []byte{0xff, 1}, Value: []byte{0xfe, 0}, Headers: []kgo.RecordHeader{{Key: "a", Value: []byte{0xff}}, {Key: "a", Value: []byte("x")}}},
		{Topic: "from", Value: []byte("no key")},
		{Topic: "from", Key: []byte("gone")},
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	read := func(topic string) string {
		out, _ := run(t, exitOK, []string{"tail", "-b", addr, "-t", topic, "--from-start", "--max", "3", "--output", "json"})
		return out
	}
	printed := read("from")
	c := start(t, []string{"send", "-b", addr, "-t", "to"}, withInput(printed))
	if code := c.wait(t); code != exitOK {
		t.Fatalf("exit code %d: %s", code, c.err)
	}
	without := regexp.MustCompile(`"topic":"[a-z]+"|"timestamp":"[^"]+"`)
	if got, want := without.ReplaceAllString(read("to"), ""), without.ReplaceAllString(printed, ""); got != want {
		t.Errorf("sent again they are\n%s\nand were\n%s", got, want)
	}
}

func TestTailOfATopicThatNeverComesFails(t *testing.T) {
	virtual.Test(t, testTailOfATopicThatNeverComesFails)
}

func testTailOfATopicThatNeverComesFails(t *testing.T) {
	addr := startBroker(t)
	_, stderr := run(t, exitFailure, []string{"tail", "-b", addr, "-t", "nowhere", "--timeout", "30s"})
	has(t, stderr, "does not exist yet", "topic nowhere does not exist")
}

func TestTailWhoseTimeIsOverBeforeItBeginsSaysSo(t *testing.T) {
	virtual.Test(t, testTailWhoseTimeIsOverBeforeItBeginsSaysSo)
}

func testTailWhoseTimeIsOverBeforeItBeginsSaysSo(t *testing.T) {
	addr := startBroker(t, broker.Topic{Name: "names", Partitions: 1})
	_, stderr := run(t, exitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--timeout", "1ns"})
	has(t, stderr, "the time is over before all records were read")
}
