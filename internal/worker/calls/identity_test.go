package calls

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// place is the metadata of a record.
func place(offset int) []protocol.KafkaHeader {
	return []protocol.KafkaHeader{
		{Key: protocol.TimestampKey, Value: []byte("1000")}, {Key: protocol.TopicKey, Value: []byte("in")},
		{Key: protocol.PartitionKey, Value: []byte("0")}, {Key: protocol.OffsetKey, Value: []byte(strconv.Itoa(offset))},
	}
}

// sentFor are the ids and times of what a function sends that answers with a message for each argument, and then with a delayed one for each.
func sentFor(t *testing.T, forwards bool, metadata []protocol.KafkaHeader, arguments ...[]byte) (ids, times []string) {
	return sentForBatch(t, forwards, [][]protocol.KafkaHeader{metadata}, arguments...)
}

// sentForBatch is sentFor for a call with several messages.
func sentForBatch(t *testing.T, forwards bool, batch [][]protocol.KafkaHeader, arguments ...[]byte) (ids, times []string) {
	m := testModule()
	m.Ingresses = []module.Ingress{{Topics: []module.IngressTopic{{ForwardHeaders: forwards}}}}
	var body []byte
	to := protocol.AppendAddress(nil, functionAt("bob"))
	for _, argument := range arguments {
		body = field(body, 2, field(field(nil, 1, to), 2, argument))
	}
	for _, argument := range arguments {
		later := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 500)
		body = field(body, 3, field(field(later, 2, to), 3, argument))
	}
	b := inProcess(t, m, func(context.Context, protocol.TypeName, []byte) ([]byte, error) { return field(nil, 100, body), nil })
	var invocations [][]byte
	for _, metadata := range batch {
		invocations = append(invocations, protocol.AppendIngressInvocation(nil, "test/v", []byte("v"), metadata...))
	}
	b.call(b.begin("ada", invocations...))
	a := b.next()
	if a.Err != nil {
		t.Fatal(a.Err)
	}
	messages := a.Effects.Messages
	for _, d := range a.Effects.Delayed {
		e, err := protocol.ParseEnvelope(d.Envelope)
		if err != nil {
			t.Fatal(err)
		}
		messages = append(messages, e)
	}
	for _, e := range messages {
		metadata := metadataOf(e.Invocation)
		ids = append(ids, protocol.MessageID(e.Target.Type, metadata))
		times = append(times, strconv.FormatInt(timeOf(e.Invocation).UnixMilli(), 10))
	}
	return ids, times
}

func TestWhatAFunctionSendsHasAnIDThatARepeatedCallGivesAgain(t *testing.T) {
	plain := protocol.AppendTypedValue(nil, "test/v", []byte("v"))
	for range 2 {
		ids, times := sentFor(t, true, place(7), plain, plain)
		for i, want := range []string{"test/f/in/0/7.0", "test/f/in/0/7.1", "test/f/in/0/7.2", "test/f/in/0/7.3"} {
			if ids[i] != want || times[i] != []string{"1000", "1000", "1500", "1500"}[i] {
				t.Errorf("message %d has the id %s and the time %s, want %s", i, ids[i], times[i], want)
			}
		}
	}
}

func TestAMessageThatIsPassedOnGetsAnIDOfItsOwn(t *testing.T) {
	came := protocol.Identified("parent.3", time.UnixMilli(1000))
	passedOn := withMetadata(came)
	own := withMetadata(protocol.Identified("of-an-sdk", time.UnixMilli(2000)))
	ids, times := sentFor(t, true, came, passedOn, own)
	for i, want := range []string{"parent.3.0", "of-an-sdk", "parent.3.1", "of-an-sdk"} {
		if ids[i] != want {
			t.Errorf("message %d has the id %s, want %s", i, ids[i], want)
		}
	}
	if times[0] != "1000" || times[1] != "2000" {
		t.Errorf("the times are %s, want those that the function has sent", times)
	}
}

// A message has no id if its ingress forwards no headers, or if an earlier version has stored it.
func TestABatchWithAMessageWithoutAnIDSendsNoIDTwice(t *testing.T) {
	plain := protocol.AppendTypedValue(nil, "test/v", []byte("v"))
	own := withMetadata(protocol.Identified("test/f/in/0/7.0", time.UnixMilli(1000)))
	for _, batch := range [][][]protocol.KafkaHeader{{place(7), nil}, {nil, place(7)}} {
		ids, _ := sentForBatch(t, true, batch, plain, own)
		if want := []string{"test/f/in/0/7.1", "test/f/in/0/7.0", "test/f/in/0/7.2", "test/f/in/0/7.0"}; !slices.Equal(ids, want) {
			t.Errorf("the messages have the ids %q, want %q", ids, want)
		}
	}
}

// Allocations stand for steps here: each reading of a header copies its name, if that is long.
func TestTheHeadersOfARecordAreNotReadForEachSentMessage(t *testing.T) {
	const headers, messages = 100, 100
	metadata := append(place(7), slices.Repeat([]protocol.KafkaHeader{{Key: strings.Repeat("n", 1000)}}, headers)...)
	plain, call := protocol.AppendTypedValue(nil, "test/v", []byte("v")), new(Call)
	call.Inputs = [][]byte{protocol.AppendIngressInvocation(nil, "test/v", []byte("v"), metadata...)}
	steps := testing.AllocsPerRun(1, func() {
		ids := identity{call: call, id: "parent"}
		for range messages {
			ids.message(plain, 0)
		}
	})
	if steps > 10*(headers+messages) {
		t.Errorf("%d messages of a record with %d headers have taken %v allocations", messages, headers, steps)
	}
}

func metadataOf(invocation []byte) []protocol.KafkaHeader {
	_, argument, _ := protocol.ParseInvocation(invocation)
	metadata, _ := protocol.Metadata(argument)
	return metadata
}

func withMetadata(metadata []protocol.KafkaHeader) []byte {
	_, argument, err := protocol.ParseInvocation(protocol.AppendIngressInvocation(nil, "test/v", []byte("v"), metadata...))
	if err != nil {
		panic(err)
	}
	return argument
}

// Requests without headers stay as they are in StateFun, byte for byte.
func TestMessagesHaveNoIDWhereNobodyForwardsHeaders(t *testing.T) {
	plain := protocol.AppendTypedValue(nil, "test/v", []byte("v"))
	for _, forwards := range []bool{false, true} {
		if ids, _ := sentFor(t, forwards, nil, plain); ids[0] != "" || ids[1] != "" {
			t.Errorf("the messages have the ids %q, want none", ids)
		}
	}
	if ids, _ := sentFor(t, false, place(7), plain); ids[0] != "" {
		t.Errorf("the message has the id %q, want none", ids[0])
	}
}

func TestTheIDOfALongChainStaysShort(t *testing.T) {
	id, seen := "shop/cart/items/0/17", map[string]bool{}
	for range 1000 {
		if id = protocol.NextMessageID(id, 0); len(id) > 130 || seen[id] {
			t.Fatalf("the id %s is too long, or comes twice", id)
		}
		seen[id] = true
	}
}
