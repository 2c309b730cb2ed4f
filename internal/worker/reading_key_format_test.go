package worker

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// longKeys produces n records with keys as Java's LongSerializer writes them, each twice in its order.
func longKeys(l *lab, n int) {
	l.t.Helper()
	var records []*kgo.Record
	for _, value := range []string{"a", "b"} {
		for i := range n {
			records = append(records, &kgo.Record{Topic: "in", Key: binary.BigEndian.AppendUint64(nil, uint64(i)), Value: []byte(value)})
		}
	}
	if err := l.client.ProduceSync(l.t.Context(), records...).FirstErr(); err != nil {
		l.t.Fatal(err)
	}
}

// The records lie by the bytes of their keys and the states by the text of the ids, so most of them cross.
func TestEachKeyOfATopicOfLongsHasAStateOfItsOwn(t *testing.T) {
	virtual.Test(t, testEachKeyOfATopicOfLongsHasAStateOfItsOwn)
}

func testEachKeyOfATopicOfLongsHasAStateOfItsOwn(t *testing.T) {
	l := newLab(t, setting{partitions: 4, module: replaced("      targets: [test/f]", "      targets: [test/f]\n      keyFormat: long")}, echo)
	l.up()
	longKeys(l, 1000)
	l.reaches(2000, "the outputs are", func() int { return len(l.read("out")) })
	out := l.outputs()
	for i := range 1000 {
		if got := strings.Join(out[fmt.Sprint(i)], " "); got != "1:a 2:b" {
			t.Errorf("the outputs of %d are %s", i, got)
		}
	}
}

func TestAKeyThatIsNotTextIsADeadLetterThatSaysWhatToSet(t *testing.T) {
	virtual.Test(t, testAKeyThatIsNotTextIsADeadLetterThatSaysWhatToSet)
}

func testAKeyThatIsNotTextIsADeadLetterThatSaysWhatToSet(t *testing.T) {
	l := newLab(t, setting{partitions: 4}, echo)
	l.up()
	longKeys(l, 1000)
	text := 0 // those that are UTF-8 by accident, as all below 128 are
	for i := range 1000 {
		if utf8.Valid(binary.BigEndian.AppendUint64(nil, uint64(i))) {
			text++
		}
	}
	l.reaches(2*(1000-text), "the dead letters of all others are", func() int { return len(l.read("app-dead-letter")) })
	for _, h := range l.read("app-dead-letter")[0].Headers {
		if h.Key == deadletter.HeaderDetail && !strings.Contains(string(h.Value), "keyFormat of the topic to long") {
			t.Errorf("the detail is %s", h.Value)
		}
	}
}
