package commits

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// withMixedEvents adds the topic events, whose records have no key.
func withMixedEvents() lab.Setting {
	return lab.Setting{Topics: []string{"events"}, Module: lab.Replaced("      targets: [test/f]\n", `      targets: [test/f]
    - {topic: events, id: {field: user}, typeFrom: {header: type}, types: {paid: test/command}, otherTypes: skip, targets: [test/f]}
`)}
}

func putEvents(l *lab.Lab, partition int32, kind string, values ...string) {
	l.T.Helper()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: "events", Partition: partition, Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "type", Value: []byte(kind)}}})
	}
	if err := l.Manual.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		l.T.Fatal(err)
	}
}

func TestRecordsWithoutKeysKeepTheirOrderAcrossWorkersAndACrash(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := &lab.Shop{Lab: lab.New(t, withMixedEvents(), lab.Echo)}
		s.Up()
		w2, _, _ := s.Second()
		want := map[string][]string{}
		for n := 1; n <= 20; n++ {
			for partition := range int32(2) {
				id := lab.IDIn(1-partition, 2, 0)
				value := fmt.Sprintf(`{"user":%q,"n":%d}`, id, n)
				putEvents(s.Lab, partition, "viewed", "no JSON")
				putEvents(s.Lab, partition, "paid", value)
				want[id] = append(want[id], fmt.Sprint(n, ":", value))
				if n == 5 {
					s.Expect(id, want[id]...)
				}
			}
			if n == 10 {
				w2.Kill()
			}
		}
		for id, outputs := range want {
			s.Expect(id, outputs...)
		}
	})
}

func TestSkippedTypesAreCountedAndCommitted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, withMixedEvents(), lab.Echo)
		l.Up()
		putEvents(l, 0, "viewed", make([]string, 500)...)
		l.Until("the skipped records are committed", func() bool { return l.GroupOffset("events", 0) == 500 })
		putEvents(l, 0, "paid", `{"user":7}`)
		l.Expect("7", `1:{"user":7}`)
		if skipped, letters := l.Metric("statefun_worker_skipped_records_total", "topic", "events"), len(l.Read("app-dead-letter")); skipped != 500 || letters > 0 {
			t.Errorf("%v records are counted as skipped, and %d are dead letters", skipped, letters)
		}
	})
}

func TestADeadlineWaitsForARecordWithoutAKeyButNotForSkippedOnes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := &lab.Shop{}
		s.Lab = lab.New(t, withMixedEvents(), s.Serve)
		s.Up()
		_, near, far := s.Second()
		id := lab.IDIn(near, 2, 0)
		due := s.Order(id)
		unblock := s.Block("events", far)
		paid := fmt.Sprintf(`{"user":%q}`, id)
		putEvents(s.Lab, far, "paid", paid)
		putEvents(s.Lab, far, "viewed", "{}")
		time.Sleep(lab.ToPay + time.Second)
		unblock()
		s.Expect(id, "1:order", "2:"+paid, "3:due")
		if late := s.Lateness(id, due); late > lab.ToPay {
			t.Errorf("the deadline is %v late", late)
		}
	})
}

func TestARecordWithoutItsIDIsReplayedAfterAReloadHasCorrectedTheField(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, withMixedEvents(), lab.Echo)
		f := lab.NewModuleFile(l, lab.At(l.Serve(), withMixedEvents().Module))
		l.Up()
		putEvents(l, 0, "paid", `{"buyer":7}`)
		letter := l.Letter()
		err := l.Replay(letter.LetterPosition)
		if letter.Reason != "no-id" || !errors.Is(err, control.ErrInvalid) || !strings.Contains(err.Error(), "field user") {
			t.Fatalf("the replay of %+v: %v", letter, err)
		}
		f.Change("field: user", "field: buyer")
		if err := l.Replay(letter.LetterPosition); err != nil {
			t.Fatal(err)
		}
		l.Expect("7", `1:{"buyer":7}`)
		f.Change("types: {", "types: {refunded: test/command, ")
		putEvents(l, 0, "refunded", `{"buyer":8}`)
		l.Expect("8", `1:{"buyer":8}`)
	})
}

func TestADeadLetterThatHasLostTheHeaderOfItsTypeIsNotReplayed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := withMixedEvents()
		s.Module = strings.Replace(s.Module, "types:", "valueType: test/command, types:", 1)
		l := lab.New(t, s, lab.Echo)
		l.Up()
		noise := make([]byte, 2*l.Running().Opened.RecordSize.DeadLetterBytes())
		_, _ = rand.Read(noise)
		r := &kgo.Record{Topic: "events", Value: []byte(`{"user":7}`), Headers: []kgo.RecordHeader{{Key: "type", Value: []byte("viewed")}, {Key: "noise", Value: noise}}}
		letter := l.Running().DeadLetters.OfRecord(r, &ingress.Invalid{Reason: ingress.OtherType, Detail: errors.New("its type is viewed")})
		if err := l.Manual.ProduceSync(t.Context(), letter).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := l.Replay(l.Letter().LetterPosition); !errors.Is(err, control.ErrInvalid) || !strings.Contains(err.Error(), "its headers were too large") {
			t.Errorf("the replay: %v", err)
		}
	})
}

func TestOnlyATopicWhoseKeysAreIDsIsWarnedOfItsPartitions(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, withMixedEvents(), lab.Echo)
		l.Up()
		for warnings, topic := range []string{"events", "in"} {
			lab.GrowTo(l, topic, 3)
			time.Sleep(time.Minute)
			if log := l.Said.Tail(1000); strings.Count(log, "has got more partitions") != warnings+1 || strings.Count(log, "no multiple") != warnings {
				t.Errorf("want %d warnings after topic %s has grown", warnings, topic)
			}
		}
	})
}
