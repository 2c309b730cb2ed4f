package records_test

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestSentRecordsAreReadBackByTheirType(t *testing.T) {
	virtual.Test(t, testSentRecordsAreReadBackByTheirType)
}

func testSentRecordsAreReadBackByTheirType(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "plain", Partitions: 1})
	path := clitest.WriteModule(t, clitest.Greeter, addr)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "ada=hello=you", "bob="})
	clitest.Has(t, out, "sent 2 records to topic names")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "--ingress", "greeter/names", "--json", `{"key":"eve","value":"hi","headers":{"trace":"7"}}`})
	clitest.Has(t, out, "sent 1 record to topic names")
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path}, clitest.WithInput("x=1\n\n{\"key\":\"y\",\"value\":[1, 2]}\n"))
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "--topic", "plain", "--json", `{"key":"k","value":{"a": 1}}`})

	tail := []string{"tail", "-m", path, "--topic", "names", "--from-start", "--max", "5"}
	if out, _ = clitest.Run(t, clitest.ExitOK, tail); out != "ada=hello=you\nbob=\neve=hi\nx=1\ny=[1,2]\n" {
		t.Errorf("read %q", out)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, append(tail, "--output", "json"))
	lines := strings.Split(out, "\n")
	third := `^\{"topic":"names","partition":0,"offset":2,"timestamp":"20[^"]*Z","key":"eve","value":"hi","headers":\[\{"name":"trace","value":"7"\}\]\}$`
	if !regexp.MustCompile(third).MatchString(lines[2]) {
		t.Errorf("the third record as JSON is %s", lines[2])
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "--topic", "names", "--from-start", "--max", "1"})
	if out != "ada=\"\\n\\thello=you\"\n" {
		t.Errorf("without the type %q, want the wrapper's bytes in quotes", out)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "--topic", "plain", "--from-start", "--max", "1"})
	if out != "k={\"a\":1}\n" {
		t.Errorf("a value of another type was read as %q", out)
	}
}

func TestRecordsAreSentWithTheirTimestamps(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
		clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names",
			"--timestamp", time.Date(1990, 1, 1, 9, 0, 0, 0, time.UTC).Local().Format(time.DateTime), "a=1",
			"--json", `{"value":2,"timestamp":"1980-01-01 01:00:00.123+01"}`, "--json", `{"value":null,"timestamp":0}`})
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "3", "--output", "json"})
		if !regexp.MustCompile(`(?s)1990-01-01T09:00:00.*1980-01-01T00:00:00\.123Z.*1970-01-01T00:00:00`).MatchString(out) {
			t.Errorf("read %s", out)
		}
	})
}

func TestSendWarnsOnceOfTimestampsThatLookLikeSeconds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
		for _, c := range []struct {
			flag, lines string
			warnings    int
		}{
			{"", `{"value":1,"timestamp":1000}` + "\n" + `{"value":2,"timestamp":2000}`, 1},
			{"1772357400", "a=1\nb=2", 1},
			{"1772357400000", "a=1\nb=2", 0},
			{"1970-01-02T00:00:00Z", "a=1\n" + `{"value":2,"timestamp":0}`, 0},
		} {
			out, log := clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names", "--timestamp", c.flag}, clitest.WithInput(c.lines))
			if strings.Count(log, "if it is in seconds") != c.warnings || out != "sent 2 records to topic names at "+addr+"\n" {
				t.Errorf("%+v: it prints %q and logs %q", c, out, log)
			}
		}
		// A test of windows may mean its small numbers.
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "1", "--output", "json"})
		clitest.Has(t, out, "1970-01-01T00:00:01")
	})
}

func TestNullInJSONIsNoValueAndNoKey(t *testing.T) {
	virtual.Test(t, testNullInJSONIsNoValueAndNoKey)
}

func testNullInJSONIsNoValueAndNoKey(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := clitest.WriteModule(t, clitest.Greeter, addr)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "--json", `{"key":"a","value":null}`, "--json", `{"key":null,"value":"x"}`,
		"--json", `{"value":"y"}`, "--json", `{"key":"","value":"null"}`})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "--topic", "names"}, clitest.WithInput(`{"key":"b","value": null }`+"\n"))
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-m", path, "--topic", "names", "--from-start", "--max", "5", "--output", "json"})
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
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := clitest.WriteModule(t, clitest.Greeter, addr)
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
		{"timestamp without a zone", []string{"--json", `{"value":1,"timestamp":"2020-01-01T09:00:00"}`}, "write it like 2026-03-01T09:30:00Z"},
		{"timestamp too long ago", []string{"--timestamp", "36500d", "a=1"}, "no time from 1970 to 2261"},
		{"timestamp in microseconds", []string{"--json", `{"key":"a","value":1,"timestamp":1700000000000000}`}, "no time from 1970 to 2261"},
		{"two JSON objects", []string{"--json", `{"key":"a","value":1}{}`}, "more than one JSON object"},
		{"unknown ingress", []string{"--ingress", "a/b", "a=1"}, "the module has no ingress a/b: it has greeter/names"},
		{"topic of another ingress", []string{"--ingress", "greeter/names", "--topic", "x", "a=1"}, "does not read topic x: it reads names"},
	}
	for _, tt := range tests {
		if _, stderr := clitest.Run(t, clitest.ExitUsage, append([]string{"send", "-m", path}, tt.args...)); !strings.Contains(stderr, tt.want) {
			t.Errorf("%s: lacks %q:\n%s", tt.name, tt.want, stderr)
		}
	}
	if out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "--topic", "names", "--from-start", "--timeout", "300ms"}); out != "" {
		t.Errorf("sent after all: %q", out)
	}
}

func TestBadLineIsNamedByNumberAndWhatCameBeforeIsSent(t *testing.T) {
	virtual.Test(t, testBadLineIsNamedByNumberAndWhatCameBeforeIsSent)
}

func testBadLineIsNamedByNumberAndWhatCameBeforeIsSent(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	out, stderr := clitest.Run(t, clitest.ExitFailure, []string{"send", "-b", addr, "--topic", "names"}, clitest.WithInput("a=1\nb=2\nc\nd=4\n"))
	clitest.Has(t, out, "sent 2 records to topic names")
	clitest.Has(t, stderr, `line 3: "c" is not of the form key=value`)
}

func TestSeveralIngressTopicsNeedAChoice(t *testing.T) {
	virtual.Test(t, testSeveralIngressTopicsNeedAChoice)
}

func testSeveralIngressTopicsNeedAChoice(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "orders", Partitions: 1})
	text := strings.Replace(clitest.Greeter, "    - topic: names\n", "    - topic: orders\n      valueType: shop/order\n      targets: [greeter/person]\n    - topic: names\n", 1)
	path := clitest.WriteModule(t, text, addr)
	_, stderr := clitest.Run(t, clitest.ExitUsage, []string{"send", "-m", path, "a=1"})
	clitest.Has(t, stderr, "several ingress topics: choose one of orders, names with --topic")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "--topic", "orders", "a=1"})
	clitest.Has(t, out, "topic orders")
}

func TestUnknownTopicIsSaidWithAWayOut(t *testing.T) {
	virtual.Test(t, testUnknownTopicIsSaidWithAWayOut)
}

func testUnknownTopicIsSaidWithAWayOut(t *testing.T) {
	addr := clitest.StartBroker(t)
	out, stderr := clitest.Run(t, clitest.ExitFailure, []string{"send", "-b", addr, "--topic", "nowhere", "a=1"})
	if out != "" {
		t.Errorf("nothing was sent, and it says %q", out)
	}
	clitest.Has(t, stderr, "topic nowhere does not exist", "kafka-topics.sh --bootstrap-server "+addr+" --create --topic nowhere")
}

func TestTailPrintsOnlyWhatComesAfterItsStart(t *testing.T) {
	virtual.Test(t, testTailPrintsOnlyWhatComesAfterItsStart)
}

func testTailPrintsOnlyWhatComesAfterItsStart(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names", "before=1"})
	c := clitest.Start(t, []string{"tail", "-b", addr, "-t", "names"})
	c.Err.Await(t, "reading.*brokers.*"+addr)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names", "after=2"})
	c.Out.Await(t, "after=2")
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK || c.Out.String() != "after=2\n" {
		t.Fatalf("ended with %d after %q", code, c.Out)
	}
}

func TestTailWaitsForATopicAndReadsItFromItsFirstRecord(t *testing.T) {
	virtual.Test(t, testTailWaitsForATopicAndReadsItFromItsFirstRecord)
}

func testTailWaitsForATopicAndReadsItFromItsFirstRecord(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	c := clitest.Start(t, []string{"tail", "-b", addr, "-t", "greeter-mailbox", "--max", "1"})
	c.Err.Await(t, "does not exist yet")
	clitest.Run(t, clitest.ExitOK, []string{"topics", "-m", clitest.WriteModule(t, clitest.Greeter, addr), "--create"})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "greeter-mailbox", "a=1"})
	if code := c.Wait(t); code != clitest.ExitOK || c.Out.String() != "a=1\n" {
		t.Fatalf("ended with %d after %q", code, c.Out)
	}
}

func TestTailOfATopicThatNobodyCreatesFails(t *testing.T) {
	virtual.Test(t, testTailOfATopicThatNobodyCreatesFails)
}

func testTailOfATopicThatNobodyCreatesFails(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"tail", "--brokers", addr, "--topic", "nmaes"})
	clitest.Has(t, said, "topic nmaes does not exist, and was not created within 1m0s")
}

func TestTailThatMissesRecordsAtItsTimeOutFails(t *testing.T) {
	virtual.Test(t, testTailThatMissesRecordsAtItsTimeOutFails)
}

func testTailThatMissesRecordsAtItsTimeOutFails(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names", "a=1"})
	out, stderr := clitest.Run(t, clitest.ExitFailure, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "2", "--timeout", "500ms"})
	clitest.Has(t, out, "a=1")
	clitest.Has(t, stderr, "topic names: only 1 of 2 records arrived within 500ms")
}

func TestTailWithoutATopicNamesThoseOfTheModule(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, stderr := clitest.Run(t, clitest.ExitUsage, []string{"tail", "-m", clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1")})
		clitest.Has(t, stderr, "names (ingress), greeter-dead-letter (dead-letter)")
	})
}

func TestStandardInputThatFailsIsAnError(t *testing.T) {
	virtual.Test(t, testStandardInputThatFailsIsAnError)
}

func testStandardInputThatFailsIsAnError(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	broken := func(p *cli.Program) { p.In = io.MultiReader(strings.NewReader("a=1\n"), brokenReader{}) }
	out, stderr := clitest.Run(t, clitest.ExitFailure, []string{"send", "-b", addr, "-t", "names"}, broken)
	clitest.Has(t, out, "sent 1 record")
	clitest.Has(t, stderr, "read the records")
}

func TestSendFromAnOpenPipeEndsCleanlyWhenStopped(t *testing.T) {
	virtual.Test(t, testSendFromAnOpenPipeEndsCleanlyWhenStopped)
}

func testSendFromAnOpenPipeEndsCleanlyWhenStopped(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	r, w := io.Pipe()
	defer w.Close()
	c := clitest.Start(t, []string{"send", "-b", addr, "-t", "names"}, func(p *cli.Program) { p.In = r })
	tail := clitest.Start(t, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "1"})
	if _, err := io.WriteString(w, "a=1\n"); err != nil {
		t.Fatal(err)
	}
	// A line goes out as it comes, not with the end of the input.
	if code := tail.Wait(t); code != clitest.ExitOK {
		t.Fatalf("tail ended with %d", code)
	}
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("ended with %d:\n%s", code, c.Err)
	}
	clitest.Has(t, c.Out.String(), "sent 1 record to topic names")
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
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	for name, in := range map[string]string{"UTF-8 with a mark": "\ufeff" + text, "UTF-16, low byte first": utf16(text, 0, 8),
		"UTF-16, high byte first": utf16(text, 8, 0)} {
		c := clitest.Start(t, []string{"send", "-b", addr, "-t", "names"}, clitest.WithInput(in))
		if code := c.Wait(t); code != clitest.ExitOK {
			t.Errorf("%s: exit code %d: %s", name, code, c.Err)
		}
	}
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--max", "6"})
	if out != strings.Repeat("ada=1\nbob=2\n", 3) {
		t.Errorf("the topic has %q", out)
	}
	c := clitest.Start(t, []string{"send", "-b", addr, "-t", "names"}, clitest.WithInput(utf16(text, 0, 8)[2:]))
	if code := c.Wait(t); code == clitest.ExitOK {
		t.Error("UTF-16 without a mark was sent")
	}
	clitest.Has(t, c.Err.String(), "save them as UTF-8")
	_, stderr := clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names"}, clitest.WithInput("ada=K\xe4se\nbob=K\xe4se\n"))
	if strings.Count(stderr, "not UTF-8 text") != 1 {
		t.Errorf("Latin-1 was sent without one warning: %s", stderr)
	}
}

// What tail has printed can be sent again, as it was: bytes that are no text, headers, and records without a key or a value.
func TestSendTakesWhatTailHasPrinted(t *testing.T) {
	virtual.Test(t, testSendTakesWhatTailHasPrinted)
}

func testSendTakesWhatTailHasPrinted(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "from", Partitions: 1}, broker.Topic{Name: "to", Partitions: 1})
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
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "-t", topic, "--from-start", "--max", "3", "--output", "json"})
		return out
	}
	printed := read("from")
	c := clitest.Start(t, []string{"send", "-b", addr, "-t", "to"}, clitest.WithInput(printed))
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Fatalf("exit code %d: %s", code, c.Err)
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
	addr := clitest.StartBroker(t)
	_, stderr := clitest.Run(t, clitest.ExitFailure, []string{"tail", "-b", addr, "-t", "nowhere", "--timeout", "30s"})
	clitest.Has(t, stderr, "does not exist yet", "topic nowhere does not exist")
}

func TestTailWhoseTimeIsOverBeforeItBeginsSaysSo(t *testing.T) {
	virtual.Test(t, testTailWhoseTimeIsOverBeforeItBeginsSaysSo)
}

func testTailWhoseTimeIsOverBeforeItBeginsSaysSo(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	_, stderr := clitest.Run(t, clitest.ExitOK, []string{"tail", "-b", addr, "-t", "names", "--from-start", "--timeout", "1ns"})
	clitest.Has(t, stderr, "the time is over before all records were read")
}
