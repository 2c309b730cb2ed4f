package sdks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// contractNamespace is the same for all SDKs here, so that their effects can be equal.
const contractNamespace = "contract"

// TestOurSDKsKeepTheContract checks the rules of docs/internals/sdk.md on the servers of this project's SDKs.
func TestOurSDKsKeepTheContract(t *testing.T) {
	t.Parallel()
	programs := programsOf(t)
	servers := map[string]*function{}
	for _, name := range []string{sdks.Own, sdks.OwnPython} {
		sdk := sdks.SDK{Name: contractNamespace, Package: name}
		servers[name] = fleet(t, []sdks.SDK{sdk}, map[string]sdks.Program{sdk.Name: programs[name]})[sdk.Name]
	}
	deployAll(t, servers, "1")
	for name, f := range servers {
		t.Run(name, func(t *testing.T) {
			t.Run("batches change nothing", func(t *testing.T) { sameEffects(t, f, f) })
			t.Run("ids and times", func(t *testing.T) { idsAndTimes(t, f) })
			t.Run("bad timestamps", func(t *testing.T) { badTimestamps(t, f) })
			t.Run("replies to workflows", func(t *testing.T) { repliesToWorkflows(t, f) })
			t.Run("statuses", func(t *testing.T) { statuses(t, f) })
			t.Run("deleting", func(t *testing.T) { deleting(t, f) })
			t.Run("windows", func(t *testing.T) { sameWindows(t, servers[sdks.Own], f) })
			t.Run("times of windows", func(t *testing.T) { timesOfWindows(t, f) })
			t.Run("skipped timers of windows", func(t *testing.T) { skippedTimers(t, f) })
			t.Run("JSON", func(t *testing.T) { readsJSON(t, name, f) })
		})
	}
	t.Run("languages are equal", func(t *testing.T) { sameEffects(t, servers[sdks.Own], servers[sdks.OwnPython]) })
	t.Run("windows move", func(t *testing.T) {
		sameWindows(t, servers[sdks.OwnPython], servers[sdks.Own], servers[sdks.OwnPython])
	})
	t.Run("an address moves", func(t *testing.T) { sameEffects(t, servers[sdks.Own], servers[sdks.OwnPython], servers[sdks.Own]) })
}

// invocation is a script with headers, which are given as names and values in turn.
func invocation(from *protocol.Address, script string, headers ...string) []byte {
	var metadata []protocol.KafkaHeader
	for pair := range slices.Chunk(headers, 2) {
		metadata = append(metadata, protocol.KafkaHeader{Key: pair[0], Value: []byte(pair[1])})
	}
	return protocol.AppendInvocation(nil, from, protocol.AppendTypedValue(nil, "io.statefun.types/string", scriptValue("a", script)), metadata...)
}

func recordWith(script string, offset int, headers ...string) []byte {
	return invocation(nil, script, append(headers, protocol.TopicKey, "in", protocol.PartitionKey, "0", protocol.OffsetKey, fmt.Sprint(offset))...)
}

func messageWith(script, id, sent string, headers ...string) []byte {
	from := &protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "flow"}, ID: "run"}
	return invocation(from, script, append(headers, protocol.IDKey, id, protocol.SentKey, sent)...)
}

func randomBatch(random *rand.Rand) (batch [][]byte) {
	commands := []string{
		"count", "set text x", "del text", "get text", "id", "time", "send other b id", "after 1500 - script self time", "after 20 t other b id", "cancel t",
		"at 60000 script self id", "relay other c", "pass 0 other b id", "pass 30 other b id", "request charges", "reply id", "forget", "tombstone",
	}
	for offset := range 2 + random.IntN(8) {
		script := make([]string, 1+random.IntN(5))
		for i := range script {
			script[i] = commands[random.IntN(len(commands))]
		}
		text, at := strings.Join(script, ";"), fmt.Sprint(1_700_000_000_000+random.Int64N(1e9))
		id := fmt.Sprint(strings.Repeat("é", 118+random.IntN(4)), offset) // around the length from which a digest counts
		kinds := [][]byte{
			recordWith(text, offset, "trace", "1", protocol.TimestampKey, at), messageWith(text, id, at),
			messageWith(text, id, at, protocol.TimestampKey, "5"),
			// Only Go lists the headers of workflows, which pass would copy.
			messageWith(strings.NewReplacer("pass 0", "send", "pass 30", "send").Replace(text), id, at, workflow.CallHeader, fmt.Sprint("step.", offset)),
		}
		batch = append(batch, kinds[random.IntN(len(kinds))])
	}
	return batch
}

// sameEffects gives random scripts to one server as one call, and to others in turn as smaller calls.
func sameEffects(t *testing.T, whole *function, others ...*function) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		batch := randomBatch(random)
		one := newCaller(t, "script").call(whole, batch...)
		for _, sent := range slices.Concat(one.messages, one.delayed) {
			if !strings.Contains(sent, "cancel true") && (strings.Count(sent, protocol.IDKey) != 1 || strings.Count(sent, protocol.SentKey) != 1) {
				t.Fatalf("seed %d: the worker would derive the id or the time of this message from its batch: %s", seed, sent)
			}
		}
		for _, largest := range []int{1, len(batch)} {
			several := newCaller(t, "script")
			for turn, rest := 0, batch; len(rest) > 0; turn++ {
				size := 1 + random.IntN(min(largest, len(rest)))
				several.call(others[turn%len(others)], rest[:size]...)
				rest = rest[size:]
			}
			if several.effects() != one.effects() {
				t.Fatalf("seed %d: calls of up to %d messages give\n%s\n\nand one call gives\n%s", seed, largest, several.effects(), one.effects())
			}
		}
	}
}

func wantEndings(t *testing.T, got []string, endings ...string) {
	t.Helper()
	if !slices.EqualFunc(got, endings, strings.HasSuffix) {
		t.Errorf("got\n%s\nwant the endings\n%s", strings.Join(got, "\n"), strings.Join(endings, "\n"))
	}
}

// idsAndTimes sends a backlog from 1970, so nothing in the effects can come from the clock.
func idsAndTimes(t *testing.T, f *function) {
	c := newCaller(t, "script").call(f,
		recordWith("after 20 - other b id;cancel t;send other b id;at 500 other b id", 7, protocol.TimestampKey, "1000"),
		messageWith("send other b id", strings.Repeat("x", 121), "2000"))
	wantEndings(t, c.messages,
		"[{statefun.kafka/id contract/script/in/0/7.1} {statefun.kafka/sent 1000}]",
		"[{statefun.kafka/id a6141c743b35b75fec8fc6e480b35db4.0} {statefun.kafka/sent 2000}]")
	wantEndings(t, c.delayed,
		"[{statefun.kafka/id contract/script/in/0/7.0} {statefun.kafka/sent 1020}]", "[]",
		"[{statefun.kafka/due 1500} {statefun.kafka/id contract/script/in/0/7.2} {statefun.kafka/sent 1500}]")
	wantEndings(t, newCaller(t, "script").call(f, invocation(nil, "send other b id")).messages, "[]")
}

func badTimestamps(t *testing.T, f *function) {
	const script = "send other b id;at 500 script self id"
	for _, headers := range [][]string{nil, {protocol.TimestampKey, "-1"}, {protocol.TimestampKey, "1800000000000000"}} {
		c := newCaller(t, "script").call(f, recordWith(script, 7, headers...))
		wantEndings(t, c.messages, "[{statefun.kafka/id contract/script/in/0/7.0}]")
		if !regexp.MustCompile(`kafka/due \d{13}}`).MatchString(c.effects()) {
			t.Errorf("%q: the date does not count from the clock: %q", headers, c.delayed)
		}
	}
}

func repliesToWorkflows(t *testing.T, f *function) {
	c := newCaller(t, "script").call(f, messageWith("reply id", "a", "1", workflow.CallHeader, "run.0"),
		messageWith("reply id", "b", "2"), messageWith("reply id", "c", "3", workflow.CallHeader, "run.1"))
	wantEndings(t, c.messages, "{statefun.workflow/reply-to run.0}]", "{statefun.kafka/sent 2}]", "{statefun.workflow/reply-to run.1}]")
}

func statuses(t *testing.T, f *function) {
	for script, want := range map[string]string{"invalid": `^422 \[] .*the script refuses`, "busy": `^429 \[2]`, "throw": `^500 \[] .*the script throws`} {
		if got := newCaller(t, "script").try(f, recordWith("count", 0), recordWith(script, 1)); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %q, want %s", script, got, want)
		}
	}
}

func deleting(t *testing.T, f *function) {
	c := newCaller(t, "script").call(f, recordWith("set text x;set flag true", 0)).call(f, recordWith("forget;tombstone;set text x", 1))
	if got := c.effects(); !strings.Contains(got, protocol.TombstoneType) || !strings.Contains(got, "state text") || strings.Contains(got, "state flag") {
		t.Errorf("got %s", got)
	}
	for script, other := range map[string]string{"forget": protocol.FeatureTombstones, "tombstone": protocol.FeatureForget} {
		for _, c.offer = range [][]string{nil, {other}} {
			if got := c.try(f, recordWith("count", 2), recordWith(script, 3)); !regexp.MustCompile(`^429 \[5] .*does not offer the feature ` + script).MatchString(got) {
				t.Errorf("%s with the offer %q: got %q", script, c.offer, got)
			}
			c.call(f, recordWith("count", 2))
		}
	}
}

// readsJSON takes the result for each input from the key with the SDK's name, or else from "all".
func readsJSON(t *testing.T, name string, f *function) {
	var rows []map[string]string
	text, err := os.ReadFile("testdata/rows.json")
	if err := cmp.Or(err, json.Unmarshal(text, &rows)); err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		c, want := newCaller(t, "json"), cmp.Or(row[name], row["all"])
		refusal := c.try(f, protocol.AppendIngressInvocation(nil, "sdks.types/Row", []byte(row["json"])))
		value := strings.Trim(fmt.Sprintf("%q", fmt.Sprintf("\x12%c%s", len(want), want)), `"`) // field 2 of the record
		if !strings.Contains(c.effects(), value) && (want != "invalid" || !strings.HasPrefix(refusal, "422")) {
			t.Errorf("%s: got %s%s, want %q", row["json"], refusal, c.effects(), want)
		}
	}
}
