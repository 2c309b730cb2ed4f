package sim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// settle waits until every expected message has its egress record, checks each of them, and that nothing follows.
func (s *sim) settle() {
	topics := []string{"out"}
	if s.timed != nil {
		topics = append(topics, timed.Results)
	}
	if s.maps != nil {
		s.maps.produce(s.maps.ReadAll())
		topics = append(topics, mapops.Results)
	}
	client, err := virtual.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		s.t.Fatal(err)
	}
	defer client.Close()
	lists := map[int]map[int]string{} // address → place → message
	seen, over, arrived := map[string]bool{}, false, 0
	s.committed = map[string]string{}
	until := time.Now().Add(simSettle)
	for time.Now().Before(until) {
		s.tend()
		for _, p := range s.processes { // a record that a fault refused may be remembered for longer than the test waits
			if running := p.worker.Inspect().Owners(); running != nil {
				running.Calls.Catalog.Forget("out")
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), min(time.Until(until), 200*time.Millisecond))
		fetches := client.PollFetches(ctx)
		cancel()
		fetches.EachRecord(func(r *kgo.Record) { s.record(r, lists, seen) })
		before := arrived
		arrived = s.arrived()
		if done := len(seen) == len(s.want) && s.relieved() && s.undelivered() == ""; done && (fetches.NumRecords() > 0 || !over) {
			until, over = time.Now().Add(300*time.Millisecond), true // nothing more may come
		} else if (fetches.NumRecords() > 0 || arrived > before) && !over && !s.t.Failed() {
			until = time.Now().Add(simSettle)
		}
	}
	if !over {
		s.t.Errorf("it does not come to its end: all appends are done: %v%s, not delivered: %q", s.relieved(), s.unrelieved(), s.undelivered())
	}
	for _, id := range slices.Sorted(maps.Keys(s.want)) {
		if !seen[id] {
			s.t.Errorf("input %s of address %d was lost", id, s.want[id])
		}
	}
	if !s.t.Failed() {
		s.checkOrder(lists)
		for _, a := range s.arrivals() {
			a.check()
		}
	}
}

func (s *sim) record(r *kgo.Record, lists map[int]map[int]string, seen map[string]bool) {
	switch r.Topic {
	case timed.Results:
		s.timed.Add(r)
		return
	case mapops.Results:
		s.maps.Add(r)
		return
	}
	id, place, _ := parseOutput(string(r.Value))
	a := addressOf(string(r.Key))
	root, _, _ := strings.Cut(id, ".")
	s.certain(root)
	want, is := s.want[id]
	switch {
	case !is:
		s.t.Errorf("egress has %s, which nobody sent or which was cancelled", r.Value)
	case want != a:
		s.t.Errorf("input %s came to address %d, not %d", id, a, want)
	case seen[id]:
		s.t.Errorf("egress has input %s twice", id)
	case lists[a][place] != "":
		s.t.Errorf("address %d processed %s and %s as number %d", a, lists[a][place], id, place)
	}
	seen[id], s.committed[id] = true, string(r.Value)
	if lists[a] == nil {
		lists[a] = map[int]string{}
	}
	lists[a][place] = id
}

// checkOrder: per sender and target in the order sent, per ingress partition and key in offset order.
func (s *sim) checkOrder(lists map[int]map[int]string) {
	place := map[string]int{}
	for _, list := range lists {
		for n, id := range list {
			place[id] = n
		}
	}
	records := map[string]ingressRecord{}
	for _, r := range s.sent {
		records[r.id] = r
	}
	for a, list := range lists {
		last, lastID := map[string][2]int64{}, map[string]string{}
		for n := 1; n <= len(list); n++ {
			id := list[n]
			if id == "" {
				s.t.Errorf("address %d has no input number %d of %d", a, n, len(list))
				continue
			}
			from, at, ordered := s.sender(id, place, records)
			if !ordered {
				continue
			}
			if was, is := last[from]; is && slices.Compare(at[:], was[:]) <= 0 {
				s.t.Errorf("order: from %s, address %d got %s before %s", from, a, lastID[from], id)
			}
			last[from], lastID[from] = at, id
		}
	}
}

// sender names where a message came from and its place among what that sender sent.
func (s *sim) sender(id string, place map[string]int, records map[string]ingressRecord) (from string, at [2]int64, ordered bool) {
	i := strings.LastIndexByte(id, '.')
	if i < 0 {
		r, is := records[id] // else it is an append that nobody knew of
		if !is {
			return "", at, false
		}
		return fmt.Sprintf("ingress %s partition %d", r.topic, r.partition), [2]int64{r.offset}, true
	}
	parent, suffix := id[:i], id[i+1:]
	n, err := strconv.Atoi(suffix)
	if suffix == "x" {
		n, err = 9, nil // it is sent last
	}
	return fmt.Sprint("address ", s.want[parent]), [2]int64{int64(place[parent]), int64(n)}, err == nil
}

// awaitNotices waits for the notices of timers that were late, which outlast those by a second.
// CheckRows reports the ones that stay.
func (s *sim) awaitNotices() {
	wait.Every(time.Second, simSettle, func() bool {
		for key, value := range s.FoldChangelog(s.admin) {
			if task.KindOf(state.Row{Key: []byte(key.Key), Value: value}) == task.RowNotice {
				return false
			}
		}
		return true
	})
}

// checkRows holds the changelog and the store against each other, and the rows that must be gone.
func (s *sim) checkRows() {
	truth := s.FoldChangelog(s.admin)
	for key, value := range truth {
		switch kind := key.Key[0]; kind {
		case state.KindPending, state.KindTimer, state.KindToken, state.KindOutbox:
			s.t.Errorf("partition %d: a row of kind %q is left: %x = %x", key.Partition, kind, key.Key, value)
		}
	}
	for _, p := range s.processes {
		s.checkStore(p, truth)
	}
	s.checkState(truth)
	s.checkOperator(truth)
	s.checkTransactions()
	s.checkMailbox()
	s.checkDeadLetters()
	if s.shape.recorded {
		s.checkRecording()
	}
	if s.timed != nil {
		s.timed.check(s)
	}
	if s.maps != nil {
		s.maps.check(truth)
	}
	if s.bank != nil {
		s.bank.check()
		s.web.check()
	}
}

// checkStore holds the partitions that a process owned last against the changelog; what it has of others is an
// earlier state.
func (s *sim) checkStore(process *process, truth map[lab.RowKey][]byte) {
	store, err := state.Open(state.Options{Dir: "/state", FS: process.disk, ApplicationID: "app", WorkerID: process.name})
	if err != nil {
		s.t.Fatal(err)
	}
	defer store.Close()
	for p := range int32(simPartitions) {
		if len(s.processes) > 1 && !s.level(store, p) {
			continue
		}
		n := 0
		err := store.Scan(p, []byte{0}, nil, 0, func(key, value []byte) error {
			n++
			if want := truth[lab.RowKey{Partition: p, Key: string(key)}]; !bytes.Equal(want, value) {
				s.t.Errorf("%s partition %d: the store has %x = %x, the changelog %x", process.name, p, key, value, want)
			}
			return nil
		})
		if err != nil {
			s.t.Error(err)
		}
		want := 0
		for key := range truth {
			if key.Partition == p {
				want++
			}
		}
		if n != want {
			s.t.Errorf("%s partition %d: the store has %d rows, the changelog %d", process.name, p, n, want)
		}
	}
}

// level reports whether a store stands at the end of a changelog partition; one marker may lie behind it.
func (s *sim) level(store *state.Store, p int32) bool {
	at, known, err := store.Position(p)
	if err != nil {
		s.t.Fatal(err)
	}
	ends, err := s.admin.ListEndOffsets(context.Background(), "app-changelog")
	if err != nil {
		s.t.Fatal(err)
	}
	end, _ := ends.Lookup("app-changelog", p)
	return known && at.Offset+1 >= end.Offset
}

// checkState holds the lists of processed messages in the changelog against the expected messages.
func (s *sim) checkState(truth map[lab.RowKey][]byte) {
	seen := map[string]bool{}
	for key, row := range truth {
		if key.Key[0] != state.KindValue {
			continue
		}
		a, name, err := state.ParseValueKey([]byte(key.Key))
		if err != nil || name != "list" {
			continue
		}
		v, err := state.ParseValue(row)
		if err != nil {
			s.t.Error(err)
			continue
		}
		for _, id := range strings.Split(string(v.Bytes), ",") {
			if seen[id] || s.want[id] != addressOf(a.ID) {
				s.t.Errorf("the state of %s has input %s, twice or not its own", a, id)
			}
			seen[id] = true
		}
	}
	if len(seen) != len(s.want) {
		s.t.Errorf("the states have %d inputs, want %d", len(seen), len(s.want))
	}
}

// checkTransactions finds transactions that are left open, and counts the ids: a broker remembers each for days. One
// of a worker that was killed before it wrote a row, and never came back, ends with its time-out.
func (s *sim) checkTransactions() {
	var open, ids []string
	ended := wait.Every(50*time.Millisecond, 2*simTransaction, func() bool { // the broker tells nobody
		open, ids = nil, nil
		listed, err := s.admin.ListTransactions(context.Background(), nil, nil)
		if err != nil {
			s.t.Fatal(err)
		}
		for id, transaction := range listed {
			if transaction.State == "Ongoing" {
				open = append(open, id)
			}
			if strings.HasPrefix(id, "app-w") {
				ids = append(ids, id)
			}
		}
		return len(open) == 0
	})
	if !ended {
		s.t.Errorf("transactions of %v are left open", open)
	}
	if most := transaction.Slots * s.named; len(ids) > most {
		s.t.Errorf("%d transactional ids of %d workers, want at most %d: %v", len(ids), s.named, most, ids)
	}
}

// checkMailbox holds the committed offsets of the mailbox against its ends: what is behind them is markers only.
func (s *sim) checkMailbox() {
	left := map[int32]int64{}
	for p, c := range s.cluster.GroupInfo("app").Commits["app-mailbox"] {
		left[p] = c.Offset
	}
	s.EachRecord(s.admin, "app-mailbox", func(r *kgo.Record) {
		if r.Offset >= left[r.Partition] {
			s.t.Errorf("mailbox partition %d offset %d is not done, the group's offset is %d", r.Partition, r.Offset, left[r.Partition])
		}
	})
}
