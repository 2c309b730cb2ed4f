package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	_ "github.com/lib/pq"
	_ "modernc.org/sqlite"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
)

type (
	numbers = []statefun.Record[int64]
	handle  = func(*statefun.Context, numbers) error
)

// A lab is a database with the empty table numbers, which has no unique key.
type lab struct {
	*testing.T
	db     *sql.DB
	driver string
	log    *slog.Logger
	url    string
}

func open(t *testing.T, driver, url string) lab {
	t.Helper()
	db, err := sql.Open(driver, url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return lab{T: t, db: db, driver: driver, url: url}
}

// newLab removes what earlier tests have left in the database.
func newLab(t *testing.T, driver, url string) lab {
	t.Helper()
	l := open(t, driver, url)
	l.exec(`DROP TABLE IF EXISTS statefun_written; DROP TABLE IF EXISTS numbers; DROP TABLE IF EXISTS tree;
		CREATE TABLE numbers (n bigint CHECK (n >= 0));
		CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree DEFERRABLE INITIALLY DEFERRED)`)
	return l
}

// other has its own connections to the same database.
func (l lab) other() lab { return open(l.T, l.driver, l.url) }

func (l lab) exec(statements string) {
	l.Helper()
	if _, err := l.db.Exec(statements); err != nil {
		l.Fatal(err)
	}
}

func TestOnce(t *testing.T) {
	postgres := urlOf(debian.RunPostgres(t))
	for driver, url := range map[string]string{
		"pgx": postgres, "postgres": postgres,
		"sqlite": filepath.Join(t.TempDir(), "db") + "?_pragma=busy_timeout(60000)&_pragma=foreign_keys(1)&_pragma=synchronous(0)",
	} {
		tests := map[string]func(lab){
			"kit": cutsAndRepeats, "ranges": gapsReplaysAndEpochs, "side by side": sideBySide, "rehearsal": rehearsal,
			"savepoint": savepoint, "again": usedAgain, "invalid": invalid, "bulk": bulk, "left open": leftOpen,
			"other names": otherNames, "other topics": otherTopics, "names side by side": namesSideBySide,
			"two ingresses": twoIngresses, "renamed application": renamedApplication, "namesake": namesake,
		}
		for name, habit := range badHabits() {
			tests[name] = func(l lab) { writesNothing(l, habit) }
		}
		for name, test := range tests {
			t.Run(driver+"/"+name, func(t *testing.T) {
				l := newLab(t, driver, url)
				test(l)
				if used := l.db.Stats().InUse; used > 0 {
					t.Errorf("%d connections are still in use", used)
				}
			})
		}
	}
}

func insertNumbers(tx statefun.Tx, fresh numbers) (err error) {
	for _, r := range fresh {
		_, failure := tx.Exec("INSERT INTO numbers VALUES ($1)", r.Value)
		err = errors.Join(err, failure)
	}
	return err
}

func (l lab) store(ctx *statefun.Context, records numbers) error {
	return statefun.Once(ctx, l.db, records, insertNumbers)
}

// careless ignores the error of Once.
func (l lab) careless(write func(statefun.Tx, numbers) error) handle {
	return func(ctx *statefun.Context, records numbers) error {
		_ = statefun.Once(ctx, l.db, records, write)
		return nil
	}
}

func functionOf(h handle) statefun.Function {
	return statefun.Batches[int64]{Message: statefun.Int64, Handle: h}.Function("t/store")
}

// A place stands for a record whose value is its offset, and 100 for each epoch.
type place struct {
	offset, gap, epoch int64
	partition          int32 // counted from 7
}

func request(places ...place) *http.Request { return requestFrom("source", "id", nil, places...) }

func requestFrom(name, topicID string, states []protocol.StateValue, places ...place) *http.Request {
	return requestThrough(1, name, topicID, states, places...)
}

// requestThrough is of a function that gets the topic through so many ingresses. 0 stands for a worker of 0.8.
func requestThrough(ingresses int, name, topicID string, states []protocol.StateValue, places ...place) *http.Request {
	header := func(key string, value any) statefun.Header {
		return statefun.Header{Key: key, Value: fmt.Append(nil, value)}
	}
	var invocations [][]byte
	for _, p := range places {
		origin := statefun.Origin{Topic: "in", Partition: 7 + p.partition, Offset: p.offset}
		argument, _ := statefuntest.Forwarded(statefun.Int64.Of(p.offset+100*p.epoch), origin).WithHeaders(
			header(protocol.SourceKey, name), header(protocol.TopicIDKey, topicID), header(protocol.LeaderEpochKey, p.epoch), header(protocol.GapKey, p.gap),
		).AppendBinary(nil)
		var count []protocol.KafkaHeader
		if invocations == nil && ingresses > 0 {
			count = append(count, protocol.KafkaHeader(header(protocol.IngressesKey, ingresses)))
		}
		invocations = append(invocations, protocol.AppendInvocation(nil, nil, argument, count...))
	}
	to := protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "store"}, ID: "in-7"}
	return httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(protocol.AppendToFunction(nil, to, states, invocations)))
}

func firstTwo() *http.Request { return request(place{offset: 0}, place{offset: 1}) }

func (l lab) call(h handle, r *http.Request, status int) (body string) {
	l.Helper()
	handler, _ := statefun.NewHandler(functionOf(h))
	handler.Logger = l.log
	answer := httptest.NewRecorder()
	if handler.ServeHTTP(answer, r); answer.Code != status {
		l.Errorf("the status is %d, not %d: %s", answer.Code, status, answer.Body)
	}
	return answer.Body.String()
}

func (l lab) finds(query, want string) {
	l.Helper()
	rows, err := l.db.Query(query)
	if err != nil {
		l.Fatal(err)
	}
	var found []string
	for rows.Next() {
		found = append(found, "")
		rows.Scan(&found[len(found)-1])
	}
	if got := strings.Join(found, " "); got != want || rows.Err() != nil {
		l.Errorf("%s gives %q, not %q (error: %v)", query, got, want, rows.Err())
	}
}

func (l lab) has(want string) {
	l.Helper()
	l.finds("SELECT n FROM numbers ORDER BY n", want)
}

func badHabits() map[string]func(statefun.Tx) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	const insert = "INSERT INTO numbers VALUES (7) RETURNING n"
	habits := map[string]func(statefun.Tx){
		"late exec":          func(tx statefun.Tx) { tx.ExecContext(ended, insert) },
		"late query":         func(tx statefun.Tx) { tx.QueryContext(ended, insert) },
		"late row":           func(tx statefun.Tx) { tx.QueryRowContext(ended, insert).Scan(new(int)) },
		"late prepare":       func(tx statefun.Tx) { tx.PrepareContext(ended, insert) },
		"late prepared exec": func(tx statefun.Tx) { prepared, _ := tx.Prepare(insert); prepared.ExecContext(ended) },
		"late prepared row": func(tx statefun.Tx) {
			prepared, _ := tx.Prepare(insert)
			prepared.QueryRowContext(ended).Scan(new(int))
		},
		"beside open rows": func(tx statefun.Tx) { tx.Query("SELECT 1"); tx.Exec("INSERT INTO numbers VALUES (-1)") },
		"panic":            func(tx statefun.Tx) { tx.Query("SELECT 1"); panic("with open rows") },
		"bad argument":     func(tx statefun.Tx) { tx.Exec("INSERT INTO numbers VALUES ($1)", make(chan int)) },
		"lost savepoint": func(tx statefun.Tx) {
			tx.Exec("SAVEPOINT [a]") // PostgreSQL fails here already.
			tx.Exec("INSERT OR ROLLBACK INTO numbers VALUES (-1)")
			tx.Exec("ROLLBACK TO a")
		},
	}
	for _, text := range []string{
		"COMMIT", "ROLLBACK", "SELECT 1; END; BEGIN", "ROLLBACK; INSERT INTO numbers VALUES (0)", "INSERT INTO numbers VALUES (-1) RETURNING n",
		"INSERT OR ROLLBACK INTO numbers VALUES (-1)", "INSERT INTO tree VALUES (1, 2)", // The last one fails at the commit.
	} {
		habits["exec "+text] = func(tx statefun.Tx) { tx.Exec(text) }
		habits["query "+text] = func(tx statefun.Tx) { tx.QueryRow(text).Scan(new(int)) }
		habits["prepare "+text] = func(tx statefun.Tx) {
			if prepared, err := tx.Prepare(text); err == nil {
				prepared.Exec()
			}
		}
	}
	return habits
}

// writesNothing has a habit between two rows, and ignores all errors.
func writesNothing(l lab, habit func(statefun.Tx)) {
	l.call(l.careless(func(tx statefun.Tx, fresh numbers) error {
		prepared, _ := tx.Prepare("INSERT INTO numbers VALUES ($1)")
		if _, err := prepared.Exec(fresh[0].Value); err != nil {
			l.Error(err)
		}
		habit(tx)
		prepared.Exec(fresh[1].Value)
		return nil
	}), firstTwo(), 500)
	l.has("")
	l.call(l.store, firstTwo(), 200)
	l.has("0 1")
}

func cutsAndRepeats(l lab) {
	for seed := range int64(10) {
		var values []statefun.TypedValue
		for n := range int64(20) {
			values = append(values, statefun.Int64.Of(20*seed+n))
		}
		statefuntest.NewWith(l, []statefun.Function{functionOf(l.store)}, statefuntest.Seed(uint64(seed))).Produce("t/store", "in", values...)
	}
	l.finds("SELECT count(*) || '/' || count(DISTINCT n) FROM numbers", "200/200")
}

func gapsReplaysAndEpochs(l lab) {
	const ranges = `SELECT leader_epoch || ':' || start_offset || '-' || stop_offset FROM statefun_written
		WHERE function_name = 't/store' AND topic = 'source' AND topic_id = 'id' AND topic_partition = 7 AND stop_offset > 0 ORDER BY 1`
	var log strings.Builder
	l.log = slog.New(slog.NewTextHandler(&log, nil))
	l.call(l.store, request(place{offset: 0}, place{offset: 3, gap: 2}, place{offset: 5}), 200)
	l.finds(ranges, "0:0-4 0:5-6")
	l.call(func(ctx *statefun.Context, records numbers) error {
		slices.Reverse(records)
		return l.store(ctx, records)
	}, request(place{offset: 5}, place{offset: 4}, place{offset: 5, epoch: 1}), 200)
	l.finds(ranges, "0:0-6 1:5-6")
	l.has("0 3 4 5 105")
	if !strings.HasSuffix(log.String(), "records=1\n") {
		l.Errorf("the log is %q", &log)
	}
	l.call(l.store, request(place{offset: 5, epoch: -1}), 200)
	var scattered []place // as in a compacted topic
	for i := range int64(400) {
		scattered = append(scattered, place{offset: 200 + 2*i})
	}
	for range 2 {
		l.call(l.store, request(scattered...), 200)
		l.finds("SELECT count(*) FROM numbers", "405")
	}
}

func sideBySide(l lab) {
	var calls sync.WaitGroup
	for i := range int64(4) {
		calls.Go(func() { l.call(l.store, request(place{offset: i}, place{offset: i + 1}), 200) })
	}
	calls.Wait()
	l.has("0 1 2 3 4")
}

func rehearsal(l lab) {
	r := firstTwo()
	r.Header.Set("Statefun-Rehearsal", "1")
	l.call(func(ctx *statefun.Context, records numbers) error {
		return l.store(ctx.WithContext(context.Background()), records)
	}, r, 200)
	l.call(l.store, requestFrom("source", "id", []protocol.StateValue{{Name: protocol.RehearsalState}}, place{offset: 0}), 200) // A proxy has dropped the header.
	l.has("")
	l.call(l.store, firstTwo(), 200)
	l.has("0 1")
}

func savepoint(l lab) {
	l.call(l.careless(func(tx statefun.Tx, fresh numbers) error {
		tx.Exec("SAVEPOINT a")
		tx.Exec("INSERT INTO numbers VALUES (-1)")
		tx.Exec("ROLLBACK TO SAVEPOINT a")
		var text string
		var null *int
		if err := tx.QueryRow("SELECT 'a; commit', NULL, 7").Scan(&text, &null, &fresh[1].Value); err != nil || text != "a; commit" || null != nil {
			l.Errorf("the query gives %q, %v and %v", text, null, err)
		}
		return insertNumbers(tx, fresh)
	}), firstTwo(), 200)
	l.has("0 7")
}

func leftOpen(l lab) {
	var kept *sql.Stmt
	l.call(l.careless(func(tx statefun.Tx, fresh numbers) error {
		kept, _ = tx.Prepare("INSERT INTO numbers VALUES (7)")
		defer tx.Query("SELECT n FROM numbers")
		return insertNumbers(tx, fresh)
	}), firstTwo(), 200)
	if _, err := kept.Exec(); !errors.Is(err, sql.ErrTxDone) {
		l.Errorf("after Once, its statement gives %v", err)
	}
	l.has("0 1")
}

func usedAgain(l lab) {
	after := func(first handle) handle {
		return func(ctx *statefun.Context, records numbers) error {
			return errors.Join(first(ctx, records), l.careless(insertNumbers)(ctx, records))
		}
	}
	l.call(after(l.careless(func(tx statefun.Tx, fresh numbers) error { insertNumbers(tx, fresh); return sql.ErrNoRows })), firstTwo(), 200)
	l.has("0 1")
	l.call(after(l.store), request(place{offset: 2}), 500)
	l.has("0 1 2")
}

func invalid(l lab) {
	l.call(l.careless(func(tx statefun.Tx, fresh numbers) error {
		return &statefun.InvalidMessageError{Err: insertNumbers(tx, fresh)}
	}), firstTwo(), 422)
	l.has("")
}

// bulk uses what only one of the drivers has.
func bulk(l lab) {
	l.call(l.careless(func(tx statefun.Tx, _ numbers) error {
		switch l.driver {
		case "pgx":
			tx.Exec("INSERT INTO numbers SELECT unnest($1::bigint[])", []int64{0, 1})
		case "sqlite":
			tx.Exec("INSERT INTO numbers VALUES (:a), (:b)", sql.Named("b", 1), sql.Named("a", 0))
		default:
			copying, _ := tx.Prepare("COPY numbers FROM STDIN")
			copying.Exec(0)
			copying.Exec(1)
		}
		return nil
	}), firstTwo(), 200)
	l.has("0 1")
}
