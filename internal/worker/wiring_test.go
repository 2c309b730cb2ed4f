package worker_test

import (
	"bytes"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// No member is set later, so that no method can be called too early.
func TestAWorkerIsMadeInOneGo(t *testing.T) { virtual.Test(t, testAWorkerIsMadeInOneGo) }

func testAWorkerIsMadeInOneGo(t *testing.T) {
	l := lab.New(t, lab.Setting{}, lab.Echo)
	c := l.Config(t.TempDir())
	c.Functions = wire.InProcess(l.Invoke)
	checked, err := worker.New(lab.InProcess(c))
	if err != nil {
		t.Fatal(err)
	}
	checked.Wire(t, func(w *worker.Owners, loop, admin any) { expectAllSet(t, w, loop, admin) })
}

// expectAllSet checks that nothing in a new loop is nil, except what says that there is none.
func expectAllSet(t *testing.T, w *worker.Owners, loop, admin any) {
	none := []string{
		"features.paused", "next.backlog.quiet", "metrics.last", "metrics.others", // no function yet
		"features.backpressure.runs.lines", "features.backpressure.runs.released", "features.backpressure.runs.waiting",
		"committing", "health.readiness.Stall.committing", "restores.Takeovers.writers.commit", "restores.Standbys.now",
		"owned.groupErr", "owned.sessionErr", "health.readiness.Stall.lastErr", "state.failure",
		// Nobody has looked yet.
		"health.gauges.ends.known", "health.reading.Quotas.throttling", "features.probes.Declarations.found", "features.probes.OpenTransactions.Findings.stalled",
		"features.probes.Stuck.Findings.standing",
		// The test does not configure these.
		"health.reading.Registries", "opened.config.FileSystem", "opened.config.Reload", "opened.config.Routes", "opened.config.Sinks", "opened.config.Steps",
		"opened.config.Tracer", "opened.config.WebToken",
	}
	seen := map[uintptr]bool{}
	missing := slices.Concat(unset(reflect.ValueOf(loop).Elem(), "", seen), unset(reflect.ValueOf(w.Committer.Config), "committer.", seen),
		unset(reflect.ValueOf(w.Housekeeping.Schedules.Config), "schedules.", seen), unset(reflect.ValueOf(w.Discoveries.Config), "discoveries.", seen),
		unset(reflect.ValueOf(admin).Elem(), "admin.", seen))
	slices.Sort(missing)
	slices.Sort(none)
	if !slices.Equal(missing, none) {
		t.Errorf("these are nil:\n%s\n, want only those that say that there is none: %q", strings.Join(missing, "\n"), none)
	}
}

// A program may try again to run an application: what was made before the failure must not stay.
func TestAWorkerThatCannotJoinLeavesNothing(t *testing.T) {
	virtual.Serial(t, testAWorkerThatCannotJoinLeavesNothing)
}

func testAWorkerThatCannotJoinLeavesNothing(t *testing.T) {
	l, _ := lab.Asking(t, lab.Setting{Change: func(c *worker.Config) { c.SessionTimeout = time.Millisecond }}, nil)
	l.Start()
	if err := l.Over(); err == nil || !strings.Contains(err.Error(), "group client") {
		t.Fatalf("the worker ended with the error %v", err)
	}
	all := make([]byte, 1<<20)
	if all = all[:runtime.Stack(all, true)]; bytes.Contains(all, []byte("httpout.(*Service).decide")) {
		t.Error("its HTTP egresses go on")
	}
}

// ofTheLoop are the packages into whose structs unset looks.
var ofTheLoop = strings.Fields(`worker membership failures health lifecycle txn drain trials rejections destinations backpressure ownership restores
	probes housekeeping`)

// unset are the members of a struct that are nil, with those of the structs of the loop's packages that it has or points to.
func unset(v reflect.Value, path string, seen map[uintptr]bool) (list []string) {
	for i := range v.NumField() {
		field, name := v.Field(i), path+v.Type().Field(i).Name
		switch field.Kind() {
		case reflect.Pointer, reflect.Func, reflect.Map, reflect.Chan, reflect.Interface:
			if field.IsNil() {
				list = append(list, name)
				continue
			}
		}
		if field.Kind() == reflect.Pointer && !seen[field.Pointer()] {
			seen[field.Pointer()], field = true, field.Elem()
		}
		if field.Kind() == reflect.Struct && slices.Contains(ofTheLoop, filepath.Base(field.Type().PkgPath())) {
			list = append(list, unset(field, name+".", seen)...)
		}
	}
	return list
}
