package httpout

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/bank"
)

// Whatever the bank does, and however often the worker's transactions are aborted, each payment has one effect and one answer, and the bank
// gets no more calls than payments and failures.
func TestEachPaymentIsChargedOnce(t *testing.T) {
	const payments, customers = 2400, 240
	charges := bank.New(7, bank.Faults{Fails: 0.02, Drops: 0.01, Hangs: 0.001})
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, _ int) {
		time.Sleep(5 * time.Millisecond)
		charges.ServeHTTP(w, r)
	}, func(_ *server, l *loop) {
		for i := range payments {
			customer := fmt.Sprint("c", i%customers)
			l.send(customer, fmt.Sprintf(`{"path":"charges","json":{"payment":"p%d","customer":%q,"cents":5},"tag":%d}`, i, customer, i))
		}
		for range 20 { // aborts
			pass(100 * time.Millisecond)
			l.open(0)
		}
		pass(10 * time.Minute)
		c := charges.Counts()
		if c.Charged != payments || c.Twice != 0 || c.Disorder != 0 || c.Calls != payments+c.Failures {
			t.Errorf("the bank has seen %+v", c)
		}
		last := map[string]int{}
		for i, a := range l.answers {
			n := 0
			fmt.Sscan(string(a.Tag), &n)
			if before, is := last[l.who[i]]; a.Status != http.StatusCreated || is && before >= n {
				t.Errorf("%s got %d with status %d %s behind %d", l.who[i], n, a.Status, a.Error, before)
			}
			last[l.who[i]] = n
		}
		if len(l.answers) != payments {
			t.Errorf("%d payments have an answer", len(l.answers))
		}
	})
}
