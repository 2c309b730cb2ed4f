package realregistry

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestRecordsOfConfluentsClient has two orders of one customer. The second has new schemas for key and value, and finds the state of the first.
func TestRecordsOfConfluentsClient(t *testing.T) {
	t.Parallel()
	const (
		avro     = `"to":{"city":"Köln"},"total":"12.30","at":"2026-02-01T04:15:00.000Z"`
		avroRead = `"to":{"city":"Köln"},"total":"12.30","at":"2026-02-01 04:15:00+00:00"`
		protobuf = `"to":{"city":"Köln"},"total":{"currencyCode":"EUR","units":"12","nanos":0},"at":"2026-02-01T04:15:00Z"`
		protRead = `"to":{"city":"Köln"},"total":{"currencyCode":"EUR","units":"12"},"at":"2026-02-01T04:15:00Z"`
		json     = `"to":{"city":"Köln"},"total":12.3`
	)
	for _, c := range []struct {
		format     string
		seen, read [2]string // by the function, and by the client at the end
	}{
		{"avro", [2]string{`{"number":1,` + avro + `}`, `{"number":2,` + avro + `,"note":"new"}`},
			[2]string{`{"number":1,` + avroRead + `,"note":null}`, `{"number":2,` + avroRead + `,"note":"new"}`}},
		{"protobuf", [2]string{`{"number":1,` + protobuf + `}`, `{"number":2,` + protobuf + `,"note":"new"}`},
			[2]string{`{"number":1,` + protRead + `}`, `{"number":2,` + protRead + `,"note":"new"}`}},
		{"json", [2]string{`{"number":1,` + json + `}`, `{"number":2,` + json + `,"note":"new"}`},
			[2]string{`{"number":1,` + json + `}`, `{"number":2,` + json + `,"note":"new"}`}},
	} {
		t.Run(c.format, func(t *testing.T) {
			s := newShop(t, c.format, c.format)
			s.start(registry.Addr())
			s.client("in", "write", "1 7 1\n2 7 2\n")
			for i, record := range s.seen.AwaitRecords(t, 2) {
				if got, want := fmt.Sprintf("%s %s", record.Key, record.Value), fmt.Sprintf("7 %d shop/Order %s", i+1, c.seen[i]); got != want {
					t.Errorf("the function has got\n%s, want\n%s", got, want)
				}
			}
			s.await("out", 2)
			if got, want := s.client("out", "read", ""), "7 "+c.read[0]+"\n7 "+c.read[1]+"\n"; got != want {
				t.Errorf("the client has read\n%swant\n%s", got, want)
			}
			if in := s.await("in", 2); slices.Equal(in[0].Key[:5], in[1].Key[:5]) {
				t.Errorf("both keys have the same schema: %x", in[0].Key)
			}
		})
	}
}

// customers have their orders in turn, those with even ids in one partition and the others in the other.
const customers = 10

// TestRegistryIsAway cuts the registry off when the worker starts, while it runs, and while it restarts with records that wait.
func TestRegistryIsAway(t *testing.T) {
	s := newShop(t, "away", "avro")
	network, err := proxy.Listen(registry.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer network.Close()
	written := 0
	write := func(n int, version func(i int) int) {
		var lines strings.Builder
		for i := range n {
			fmt.Fprintln(&lines, version(i), written%customers, written/customers+1)
			written++
		}
		s.client("in", "write", lines.String())
	}

	network.Set(proxy.Refusing)
	w := s.start(network.Addr())
	write(200, func(int) int { return 1 })
	awaitUnready(t, w, "and 1 more wait")
	network.Set(proxy.Working)
	s.seen.AwaitRecords(t, 200)

	// The first hundred orders have the known schemas. After them each partition has new ones, and known ones behind these.
	network.Set(proxy.Vanishing)
	write(400, func(i int) int { return 1 + i/100%2 })
	s.seen.AwaitRecords(t, 300)
	network.Set(proxy.Refusing)
	awaitUnready(t, w, "and 1 more wait")
	if err := w.Stop(); err != nil {
		t.Fatal(err)
	}
	w = s.start(network.Addr())
	awaitUnready(t, w, "and 1 more wait")
	if seen, _ := s.seen.All(); len(seen) != 300 {
		t.Errorf("the function has got %d orders, and 300 are before the new schemas", len(seen))
	}
	network.Set(proxy.Working)
	s.seen.AwaitRecords(t, written)
	if err := w.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := w.Stop(); err != nil {
		t.Fatal(err)
	}

	s.await("out", written)
	wantEachOnce(t, "the client", strings.Split(strings.TrimSpace(s.client("out", "read", "")), "\n"), written, `%s {"number":%d,`)
	var seen []string
	for _, record := range s.seen.AwaitRecords(t, written) {
		seen = append(seen, fmt.Sprintf("%s %s", record.Key, record.Value))
	}
	wantEachOnce(t, "the function", seen, written, `%s %d shop/Order {"number":%[2]d,`)
}

// wantEachOnce wants the orders of each customer by their numbers, from 1 on. A line begins with the customer's id.
func wantEachOnce(t *testing.T, who string, lines []string, n int, begin string) {
	t.Helper()
	if len(lines) != n {
		t.Errorf("%s has got %d orders of %d", who, len(lines), n)
	}
	counts := map[string]int{}
	for _, line := range lines {
		id, _, _ := strings.Cut(line, " ")
		counts[id]++
		if want := fmt.Sprintf(begin, id, counts[id]); !strings.HasPrefix(line, want) || counts[id] > n/customers {
			t.Fatalf("%s has got %s, want %s…", who, line, want)
		}
	}
}

// awaitUnready waits until /readyz gives a reason.
func awaitUnready(t *testing.T, w *process.Worker, reason string) {
	t.Helper()
	status, body := 0, ""
	says := func() bool { return status == http.StatusServiceUnavailable && strings.Contains(body, reason) }
	wait.Eventually(t.Context(), func() bool {
		status, body = w.Get("/readyz")
		return says() || w.Ended()
	})
	if !says() {
		t.Fatalf("/readyz says %d %s, want %q", status, body, reason)
	}
}
