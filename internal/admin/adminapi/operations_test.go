package adminapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// begin begins an operation.
func begin(t *testing.T, base, request string, header ...string) adminapi.Operation {
	t.Helper()
	a := ask(t, "POST", base+"/operations", request, header...)
	var op adminapi.Operation
	if err := json.Unmarshal([]byte(a.body), &op); err != nil || a.status != http.StatusAccepted || a.header.Get("Location") != adminapi.Prefix+"/operations/"+op.ID {
		t.Fatalf("%s: %d %s", request, a.status, a.body)
	}
	return op
}

// await asks a worker for an operation until that has ended.
func await(t *testing.T, base string, op adminapi.Operation, header ...string) adminapi.Operation {
	t.Helper()
	if op.Ended == nil && !wait.Every(time.Millisecond, wait.Patience, func() bool {
		ask(t, "GET", base+"/operations/"+op.ID, "", header...).into(t, &op)
		return op.Ended != nil
	}) {
		t.Fatalf("the operation does not end: %+v", op)
	}
	return op
}

func checkCounts(t *testing.T, op adminapi.Operation, state operations.State, found, done, settled, failed int) {
	t.Helper()
	if op.State != state || op.Found != found || op.Done != done || op.Settled != settled || op.Failed != failed {
		t.Errorf("want %s with %d found, %d done, %d settled, %d failed: %+v", state, found, done, settled, failed, op)
	}
}

func failuresOf(t *testing.T, base string, op adminapi.Operation, query string) (page adminapi.OperationFailures) {
	t.Helper()
	ask(t, "GET", base+"/operations/"+op.ID+"/failures?"+query, "").into(t, &page)
	return page
}

// two is an application of two workers, and where they answer.
func two(t *testing.T) (app *controltest.Application, a, b string) {
	app = controltest.New(2)
	return app, serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{}), serve(t, app.Join("b", 1), adminapi.Config{}, access.Config{})
}

func TestAnOperationChangesWhatItsFilterSelects(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, a, b := two(t)
		fill(app, 1500)
		for i := range 1500 {
			if i%3 == 0 {
				app.Fail(greeterAt(fmt.Sprintf("user-%d", i)), "it is broken")
			}
		}
		op := await(t, b, begin(t, a, `{"action": "retry", "filter": {"function": "example/greeter"}, "dryRun": true}`))
		if checkCounts(t, op, "done", 500, 500, 0, 0); len(app.Changes()) > 0 || op.Worker != "a" || !op.DryRun || op.By != "local" || op.Filter.Status != "failing" {
			t.Errorf("a dry run, with %d changes: %+v", len(app.Changes()), op)
		}
		op = await(t, b, begin(t, a, `{"action": "retry", "filter": {}}`))
		checkCounts(t, op, "done", 500, 500, 0, 0)
		for _, made := range app.Changes() {
			if made.Change.Action != control.ActionRetry || made.Change.Caller != "local" || !strings.HasPrefix(made.Change.From, "127.0.0.1:") {
				t.Fatalf("%+v", made)
			}
		}
		checkCounts(t, await(t, a, begin(t, b, `{"action": "pause", "filter": {"prefix": "user-12"}}`)), "done", 111, 111, 0, 0)
		checkCounts(t, await(t, a, begin(t, b, `{"action": "resume", "filter": {}}`)), "done", 111, 111, 0, 0)
		var all adminapi.OperationList
		ask(t, "GET", b+"/operations", "").into(t, &all)
		var what []string
		for _, op := range all.Operations {
			what = append(what, op.Worker+" "+op.Action)
		}
		if !slices.Equal(what, []string{"b resume", "b pause", "a retry", "a retry"}) || len(all.Missing) > 0 {
			t.Errorf("the operations are %v, and %v is missing", what, all.Missing)
		}
	})
}

func TestAnOperationNamesWhatItCouldNotChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, a, b := two(t)
		var named []adminapi.AddressName
		for i := range 40 {
			named = append(named, adminapi.AddressName{Function: "example/greeter", ID: fmt.Sprint("a/b ", i)},
				adminapi.AddressName{Function: "example/greeter", ID: fmt.Sprint("a/b ", i)})
			if i < 10 {
				app.Send(greeterAt(fmt.Sprint("a/b ", i)), "example/raw", nil)
			}
		}
		list, err := json.Marshal(named)
		if err != nil {
			t.Fatal(err)
		}
		op := await(t, b, begin(t, a, `{"action": "skip", "addresses": `+string(list)+`}`))
		checkCounts(t, op, "done", 40, 10, 0, 30)
		first := failuresOf(t, b, op, "limit=20")
		rest := failuresOf(t, b, op, "limit=20&cursor="+first.Cursor)
		if len(first.Failures) != 20 || len(rest.Failures) != 10 || rest.Cursor != "" {
			t.Errorf("pages of %d and %d failures", len(first.Failures), len(rest.Failures))
		}
		seen := map[string]bool{}
		for _, f := range append(first.Failures, rest.Failures...) {
			if seen[f.Address.ID] = true; f.Status != http.StatusNotFound || !strings.HasSuffix(f.Reason, "nothing waits") || strings.Contains(f.Reason, "status 404") {
				t.Errorf("%+v", f)
			}
		}
		if len(seen) != 30 {
			t.Errorf("%d addresses are named", len(seen))
		}
		checkCounts(t, await(t, b, begin(t, a, `{"action": "retry", "addresses": `+string(list)+`}`)), "done", 40, 0, 40, 0)
	})
}

// held is a worker whose changes wait until the test lets them go on.
type held struct {
	control.Worker
	began chan protocol.Address
	next  chan struct{}
}

func (h held) Inputs(ctx context.Context, at protocol.Address, limit int) ([]control.Input, error) {
	if h.began != nil {
		h.began <- at
		<-h.next
	}
	return h.Worker.Inputs(ctx, at, limit)
}

func TestNoMessageOfAnAddressIsSkippedThatHasRecovered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		w := app.Join("a", 0)
		h := held{w, make(chan protocol.Address), make(chan struct{})}
		base := serve(t, w, adminapi.Config{Worker: h}, access.Config{})
		fill(app, 3)
		for i := range 3 {
			app.Fail(greeterAt(fmt.Sprint("user-", i)), "it is broken")
		}
		op := begin(t, base, `{"action": "skip", "filter": {}}`)
		for range 3 { // all are selected, and none is changed yet
			switch at := <-h.began; at.ID {
			case "user-0": // works again
				if _, err := w.Change(t.Context(), at, control.Change{Action: control.ActionRetry}); err != nil {
					t.Error(err)
				}
			case "user-1": // fails again a moment later, over another message
				time.Sleep(time.Millisecond)
				app.Fail(at, "it is broken again")
			}
		}
		close(h.next)
		checkCounts(t, await(t, base, op), "done", 3, 1, 2, 0)
		for _, made := range app.Changes() {
			if made.Change.Action == control.ActionSkip && made.Address.ID != "user-2" {
				t.Errorf("a message of %s was skipped", made.Address)
			}
		}
	})
}

// changing is a worker whose changes wait until the test lets them go on.
type changing struct {
	control.Worker
	began chan struct{}
	next  chan struct{}
}

func (c changing) Change(ctx context.Context, at protocol.Address, change control.Change) (control.Committed, error) {
	c.began <- struct{}{}
	<-c.next
	return c.Worker.Change(ctx, at, change)
}

func TestAnOperationIsCancelledInTheMiddle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		w := app.Join("a", 0)
		c := changing{w, make(chan struct{}), make(chan struct{})}
		a := serve(t, w, adminapi.Config{Worker: c}, access.Config{})
		b := serve(t, app.Join("b", 1), adminapi.Config{}, access.Config{})
		var ids []string
		for i := 0; len(ids) < 100; i++ { // all on worker a
			if id := fmt.Sprint(i); protocol.KeyHash(id)%2 == 0 {
				ids = append(ids, id)
				app.Send(greeterAt(id), "example/raw", nil)
			}
		}
		op := begin(t, a, `{"action": "pause", "filter": {}}`)
		for range 8 {
			<-c.began
		}
		ask(t, "GET", b+"/operations/"+op.ID, "").into(t, &op)
		checkCounts(t, op, "running", 100, 0, 0, 0)
		ask(t, "POST", b+"/operations/"+op.ID+"/cancel", "").into(t, &op)
		checkCounts(t, op, "running", 100, 0, 0, 0)
		close(c.next)
		checkCounts(t, await(t, b, op), "cancelled", 100, 8, 0, 0)
		if n := len(app.Changes()); n != 8 {
			t.Errorf("%d changes were made", n)
		}
	})
}

// lettersOf replays letters as a worker does whose function still fails: each one comes back as a new letter.
type lettersOf struct {
	control.Worker
	app *controltest.Application

	mu   *sync.Mutex
	made map[string][]int64 // offsets by key
	at   map[string]int     // how many of a key are being replayed
}

func (l lettersOf) ReplayLetter(ctx context.Context, at control.LetterPosition, by control.Change) (control.Committed, error) {
	key := keyOf(at)
	l.mu.Lock()
	l.made[key] = append(l.made[key], at.Offset)
	l.at[key]++
	if l.at[key] > 1 {
		l.made["at once"] = append(l.made["at once"], at.Offset)
	}
	l.mu.Unlock()
	done, err := l.Worker.ReplayLetter(ctx, at, by)
	again := letter(at.Partition, at.Offset+1000, "example/greeter")
	again.Key, again.Time = key, time.Now().Add(-time.Minute) // by a clock that is behind
	l.app.GiveUp(again)
	l.mu.Lock()
	l.at[key]--
	l.mu.Unlock()
	return done, err
}

func keyOf(at control.LetterPosition) string { return fmt.Sprintf("%d-%d", at.Partition, at.Offset%4) }

func TestDeadLettersAreReplayedInTheirOrderAndOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		made := lettersOf{app: app, mu: &sync.Mutex{}, made: map[string][]int64{}, at: map[string]int{}}
		var base string
		for i, name := range []string{"a", "b"} {
			w, of := app.Join(name, int32(i)), made
			of.Worker = w
			base = serve(t, w, adminapi.Config{Worker: of}, access.Config{})
		}
		for partition := range int32(3) {
			for offset := range int64(200) {
				l := letter(partition, offset, "example/greeter")
				l.Key = keyOf(l.LetterPosition)
				app.GiveUp(l)
			}
		}
		app.GiveUp(letter(1, 300, "example/other"))
		checkCounts(t, await(t, base, begin(t, base, `{"action": "replay", "filter": {"function": "example/greeter"}, "dryRun": false}`)), "done", 600, 600, 0, 0)
		for key, offsets := range made.made {
			if !slices.IsSorted(offsets) || len(offsets) != 50 {
				t.Errorf("%s: %d letters in the order %v", key, len(offsets), offsets)
			}
		}
	})
}

func TestDeadLettersAreTreatedByNameAndByFilter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, base := letters(t)
		app.GiveUp(letter(3, 100, "")) // a record, which no function can get
		op := await(t, base, begin(t, base, `{"action": "replay", "filter": {"from": "1999-01-01T00:00:00Z"}}`))
		checkCounts(t, op, "done", 241, 240, 0, 1)
		if f := failuresOf(t, base, op, "").Failures; len(f) != 1 || f[0].Letter.String() != "3/100" ||
			f[0].Status != 422 || !strings.Contains(f[0].Reason, "no function") {
			t.Errorf("failures %+v", f)
		}
		op = await(t, base, begin(t, base,
			`{"action": "drop", "letters": [{"partition": 3, "offset": 100}, {"partition": 3, "offset": 7}, {"partition": 3, "offset": 100}]}`))
		checkCounts(t, op, "done", 2, 1, 0, 1)
		for _, made := range app.Changes() {
			if made.Change.Caller != "local" {
				t.Fatalf("%+v", made)
			}
		}
	})
}

func TestFailuresQuoteNoValueToWhoMayNotSeeIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{Tokens: tokenFile(t)})
		app.GiveUp(letter(0, 1, ""))
		op := await(t, base, begin(t, base, `{"action": "replay", "filter": {}}`, "Authorization", "Bearer operate"), "Authorization", "Bearer view")
		for role, says := range map[string]string{"view": "needs the role read-payloads", "read-payloads": "is of no function"} {
			if a := ask(t, "GET", base+"/operations/"+op.ID+"/failures", "", "Authorization", "Bearer "+role); a.status != http.StatusOK ||
				!strings.Contains(a.body, says) {
				t.Errorf("as %s: %d %s", role, a.status, a.body)
			}
		}
	})
}

func TestAnOperationSaysWhichWorkerIsMissing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		app.Join("dead", 1).Advertise(nowhere())
		fill(app, 50)
		op := await(t, base, begin(t, base, `{"action": "pause", "filter": {}}`))
		if len(op.Missing) != 1 || op.Missing[0].Worker != "dead" || op.Found == 0 || op.Found == 50 || op.Done != op.Found {
			t.Errorf("%+v", op)
		}
		var all adminapi.OperationList
		ask(t, "GET", base+"/operations", "").into(t, &all)
		if len(all.Operations) != 1 || len(all.Missing) != 1 {
			t.Errorf("%+v", all)
		}
		if a := ask(t, "GET", base+"/operations/dead-00000000", ""); a.status != 503 {
			t.Errorf("an operation of a worker that is down: %d %s", a.status, a.body)
		}
		for _, id := range []string{"a-00000000", "gone-00000000", "x"} {
			if a := ask(t, "GET", base+"/operations/"+id, ""); a.status != 404 || !strings.Contains(a.body, "same filter") {
				t.Errorf("operation %s: %d %s", id, a.status, a.body)
			}
		}
	})
}

func TestWrongOperationsAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		for request, says := range map[string]string{
			`{"action": "retry"}`:                                            "one of",
			`{"action": "retry", "filter": {}, "addresses": []}`:             "one of",
			`{"action": "send", "filter": {}}`:                               "action",
			`{"action": "skip", "filter": {"functions": "example/greeter"}}`: "functions",
			`{"action": "skip", "filter": {"function": "greeter"}}`:          "namespace/name",
			`{"action": "skip", "filter": {"reason": "failed"}}`:             "for addresses",
			`{"action": "skip", "letters": []}`:                              "for addresses",
			`{"action": "drop", "filter": {"status": "failing"}}`:            "for dead letters",
			`{"action": "drop", "addresses": []}`:                            "for dead letters",
			`{"action": "retry", "filter": {}, "dry": true}`:                 "dry",
		} {
			if a := ask(t, "POST", base+"/operations", request); a.status != 422 || !strings.Contains(a.body, says) {
				t.Errorf("%s: %d %s", request, a.status, a.body)
			}
		}
	})
}

func TestTooManyOperationsAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		w := app.Join("a", 0)
		c := changing{w, make(chan struct{}, 100), make(chan struct{})}
		base := serve(t, w, adminapi.Config{Worker: c}, access.Config{})
		pause := `{"action": "pause", "addresses": [{"function": "example/greeter", "id": "ada"}]}`
		var all []adminapi.Operation
		for range operations.MaxRunning {
			all = append(all, begin(t, base, pause))
		}
		if a := ask(t, "POST", base+"/operations", pause); a.status != 429 || a.header.Get("Retry-After") == "" || !strings.Contains(a.body, "cancel one") {
			t.Errorf("one too many: %d %s", a.status, a.body)
		}
		close(c.next)
		for _, op := range all {
			await(t, base, op)
		}
		await(t, base, begin(t, base, pause))
	})
}

// The address of a worker without partitions may be unknown, so what it is asked for runs where the others find it.
func TestAnOperationRunsWhereAllWorkersFindIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		spare := serve(t, app.Join("spare"), adminapi.Config{}, access.Config{})
		busy := serve(t, app.Join("busy", 0), adminapi.Config{}, access.Config{})
		fill(app, 5)
		op := begin(t, spare, `{"action": "pause", "filter": {}}`)
		checkCounts(t, await(t, spare, op), "done", 5, 5, 0, 0)
		if op.Worker != "busy" || op.By != "local" {
			t.Errorf("%+v", op)
		}
		await(t, busy, op)
	})
}

func TestAnOperationEndsWithTheTokenOfWhoAskedForIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		tokens := access.Config{Tokens: tokenFile(t)}
		w := app.Join("a", 0)
		c := changing{w, make(chan struct{}, 100), make(chan struct{})}
		base := serve(t, w, adminapi.Config{Worker: c}, tokens)
		serve(t, app.Join("b", 1), adminapi.Config{}, access.Config{Tokens: tokenFile(t)})
		fill(app, 100)
		op := begin(t, base, `{"action": "pause", "filter": {}}`, "Authorization", "Bearer operate")
		<-c.began
		text, err := os.ReadFile(tokens.Tokens)
		if err != nil {
			t.Fatal(err)
		}
		lines := slices.DeleteFunc(strings.SplitAfter(string(text), "\n"), func(line string) bool { return strings.HasPrefix(line, "operate-user") })
		if err := os.WriteFile(tokens.Tokens, []byte(strings.Join(lines, "")), 0o600); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the token to be refused", func() bool { // the file is read once a second
			return ask(t, "GET", base+"/functions", "", "Authorization", "Bearer operate").status != http.StatusOK
		})
		close(c.next)
		op = await(t, base, op, "Authorization", "Bearer view")
		if op.State != operations.Failed || !strings.Contains(op.Reason, "operate-user may not change anything any more") || op.Done == 0 || op.Done == 100 {
			t.Errorf("%+v", op)
		}
	})
}
