package main

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// span asks for the offsets from start to before stop of the topic that has the id "id".
func span(name string, start, stop int64) *http.Request {
	var places []place
	for offset := start; offset < stop; offset++ {
		places = append(places, place{offset: offset})
	}
	return requestFrom(name, "id", nil, places...)
}

func otherNames(l lab) {
	l.call(l.store, requestFrom("in", "id", nil, place{offset: 0}, place{offset: 1}, place{offset: 3}), 200) // 2 is a dead letter.
	l.call(l.store, span("t/a:in", 3, 5), 200)
	l.call(l.store, span("t/b:in", 0, 6), 200)
	l.call(l.store, span("in", 0, 7), 200)
	l.has("0 1 2 3 4 5 6")
}

// twoIngresses gives the even offsets to one name and the odd ones to another.
func twoIngresses(l lab) {
	for _, c := range []struct {
		ingresses int
		name      string
		offset    int64
	}{
		{0, "in", 2}, {0, "t/b:in", 1}, {0, "t/b:in", 5}, // The worker is of 0.8.
		{2, "in", 4}, {2, "in", 8}, {2, "t/b:in", 7}, {2, "t/b:in", 11},
		{1, "in", 10}, {1, "in", 10}, // The second ingress was ahead when it was removed.
	} {
		l.call(l.store, requestThrough(c.ingresses, c.name, "id", nil, place{offset: c.offset, gap: 1}), 200)
	}
	l.has("1 2 4 5 7 8 10 11")
}

func otherTopics(l lab) {
	for range 2 {
		for _, topic := range [][2]string{{"in", "id"}, {"t/a:in", "other"}, {"t/a:within", "id"}, {"in", ""}, {"t/a:in", ""}} {
			l.call(l.store, requestFrom(topic[0], topic[1], nil, place{}), 200)
		}
	}
	l.has("0 0 0 0 0")
}

func namesSideBySide(l lab) {
	l.call(l.store, span("in", 0, 1), 200) // Otherwise the lock for creating the table would put the calls in order.
	var calls sync.WaitGroup
	for _, name := range []string{"in", "t/a:in", "t/b:in"} {
		calls.Go(func() { l.call(l.store, span(name, 1, 3), 200) })
	}
	calls.Wait()
	l.has("0 1 2")
}

// refusedAfterNamesake runs one statement of the refusal that follows the writes of old/store.
func refusedAfterNamesake(l lab, statement string) {
	l.call(l.store, firstTwo(), 200)
	l.exec("UPDATE statefun_written SET function_name = 'old/store'")
	refusal := l.call(l.store, request(place{offset: 1}, place{offset: 2}), 500)
	l.has("0 1")
	l.exec(regexp.MustCompile(statement).FindString(refusal))
	l.call(l.store, request(place{offset: 1}, place{offset: 2}), 200)
}

func renamedApplication(l lab) {
	refusedAfterNamesake(l, `UPDATE [^;]*`)
	l.has("0 1 2")
}

func namesake(l lab) {
	refusedAfterNamesake(l, `INSERT [^)]*\)`)
	l.has("0 1 1 2")
}

func TestOnceTakesTurnsWithReleasedServers(t *testing.T) {
	postgres := urlOf(debian.RunPostgres(t))
	program := buildTurn(t)
	for driver, url := range map[string]string{"pgx": postgres, "sqlite": filepath.Join(t.TempDir(), "db")} {
		t.Run(driver, func(t *testing.T) {
			l := newLab(t, driver, url)
			released := func(r *http.Request) {
				t.Helper()
				cmd := exec.CommandContext(t.Context(), program, driver, url)
				cmd.Stdin = r.Body
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
			released(span("t/a:in", 0, 3))
			l.call(l.store, span("t/a:in", 2, 5), 200)
			released(span("t/a:in", 0, 6))
			l.call(l.store, span("in", 4, 7), 200) // The topic has another name now.
			l.call(l.store, span("in", 0, 4), 200)
			released(span("in", 0, 8))
			released(span("t/a:in", 0, 6))
			l.call(l.store, span("t/a:in", 0, 9), 200)
			released(span("t/a:in", 0, 10))
			l.has("0 1 2 3 4 5 6 7 8 9")
		})
	}
}

func buildTurn(t *testing.T) (program string) {
	t.Helper()
	module, program := filepath.Join(process.Unpack(t, "../..", process.Previous), "test", "database"), filepath.Join(t.TempDir(), "turn")
	if err := os.CopyFS(filepath.Join(module, "turn"), os.DirFS("testdata/turn")); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "go", "-C", module, "build", "-trimpath", "-o", program, "./turn").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}
