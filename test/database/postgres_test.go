package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
)

func TestOnceOnPostgres(t *testing.T) {
	server := debian.RunPostgres(t)
	for _, driver := range []string{"pgx", "postgres"} {
		for name, test := range map[string]func(lab){
			"settings": settings, "rights": rights, "serializable": serializable,
			"holder of the new table": func(l lab) { namesTheHolder(l, "", "50ms") },
			"holder of a new lock":    func(l lab) { namesTheHolder(l, "other", "50ms") },
			"holder of an old lock":   func(l lab) { namesTheHolder(l, "in", "0") },
		} {
			t.Run(driver+"/"+name, func(t *testing.T) {
				l := newLab(t, driver, urlOf(server))
				l.db.SetMaxOpenConns(1) // so that SET reaches the connection of Once
				test(l)
			})
		}
	}

	t.Run("crash", func(t *testing.T) {
		l := newLab(t, "pgx", urlOf(server))
		l.exec("ALTER SYSTEM SET wal_writer_delay = '10s'") // It widens the moment in which a commit is only in memory.
		if err := server.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		l = l.other()
		l.call(l.careless(func(tx statefun.Tx, fresh numbers) error {
			tx.Exec("SET LOCAL synchronous_commit = off")
			return insertNumbers(tx, fresh)
		}), firstTwo(), 200)
		if err := server.Crash(); err != nil {
			t.Fatal(err)
		}
		if err := server.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.other().has("0 1")
	})
}

func settings(l lab) {
	const both = "SELECT current_setting('synchronous_commit') || ' ' || current_setting('lock_timeout')"
	for outside, want := range map[string]string{
		"off 0": "local 0", "local 50ms": "local 50ms", "remote_apply 1min": "remote_apply 1min", "remote_write 1d": "remote_write 1d",
	} {
		commit, timeout, _ := strings.Cut(outside, " ")
		l.exec(fmt.Sprintf("SET synchronous_commit = '%s'; SET lock_timeout = '%s'", commit, timeout))
		var inside string
		l.call(l.careless(func(tx statefun.Tx, _ numbers) error { return tx.QueryRow(both).Scan(&inside) }), firstTwo(), 200)
		if inside != want {
			l.Errorf("with %q, the program's statements run with %q", outside, inside)
		}
		l.finds(both, outside)
	}
}

// serializable lets a second partition write and commit while the first has its transaction open, in
// the second's first write and in a later one.
func serializable(l lab) {
	second := l.other()
	second.db.SetMaxOpenConns(1)
	for _, each := range []lab{l, second} {
		each.exec("SET default_transaction_isolation = 'serializable'")
	}
	l.call(l.store, request(place{}), 200)
	for _, offset := range []int64{1, 2} {
		l.call(l.careless(func(tx statefun.Tx, fresh numbers) error {
			second.call(second.store, request(place{offset: offset, partition: 1}), 200)
			return insertNumbers(tx, fresh)
		}), request(place{offset: offset}), 200)
	}
	l.has("0 1 1 2 2")
}

func rights(l lab) {
	role := `"a ` + l.driver + ` sink"`
	l.exec("REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE ROLE " + role + "; GRANT INSERT ON numbers TO " + role + "; SET ROLE " + role)
	owner := l.other()
	for range 2 { // First the table is missing, and then a right.
		owner.exec(l.advised(`run: (CREATE TABLE .*; GRANT .*")\)`, l.call(l.store, firstTwo(), 500)))
		l.call(l.store, firstTwo(), 200)
		owner.exec("REVOKE DELETE ON statefun_written FROM " + role)
	}
	owner.has("0 1")
}

// namesTheHolder freezes a call, after a first one for the topic with the name written, if there is one.
func namesTheHolder(l lab, written, timeout string) {
	// freeze returns the pid of a transaction that lasts until the end of the test.
	freeze := func(name string) string {
		pid, thawed, ended, frozen := make(chan string, 1), make(chan struct{}), make(chan struct{}), l.other()
		go func() {
			defer close(ended)
			defer close(pid)
			frozen.call(frozen.careless(func(tx statefun.Tx, fresh numbers) error {
				var own string
				tx.QueryRow("SELECT pg_backend_pid()").Scan(&own)
				insertNumbers(tx, fresh)
				pid <- own
				<-thawed
				return fmt.Errorf("the server of %s is gone", own)
			}), span(name, 0, 2), 500)
		}()
		l.Cleanup(func() { close(thawed); <-ended })
		return <-pid
	}
	if written != "" {
		l.call(l.careless(func(statefun.Tx, numbers) error { return nil }), span(written, 5, 6), 200)
	}
	if written == "in" {
		freeze("older")
	}
	pid := freeze("t/a:in")
	l.exec("SET lock_timeout = '" + timeout + "'")
	l.exec(l.advised(`has the pid `+pid+`\. .* run (SELECT pg_terminate_backend\(`+pid+`\))`, l.call(l.store, span("t/b:in", 0, 2), 429)))
	l.exec("RESET lock_timeout")
	l.call(l.store, span("t/b:in", 0, 2), 200)
	l.has("0 1")
}

// advised returns the statements that the group of a pattern finds in an error.
func (l lab) advised(pattern, text string) string {
	l.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		l.Fatalf("the error lacks %s: %s", pattern, text)
	}
	return found[1]
}
