package once

import (
	"math/rand/v2"
	"testing"
)

// The tests with databases are in test/database, whose module has the drivers.

func TestRangesAreASetOfOffsets(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var r ranges
		var model [64]bool
		for range 20 {
			start := random.Int64N(58)
			stop := start + 1 + random.Int64N(5)
			r = r.with(start, stop)
			for at := start; at < stop; at++ {
				model[at] = true
			}
			compare(t, r, model[:])
		}
	}
}

func compare(t *testing.T, r ranges, model []bool) {
	t.Helper()
	bounds, before := 0, false
	for at, has := range model {
		if r.has(int64(at)) != has {
			t.Fatalf("%v is wrong about %d", r, at)
		}
		if has != before {
			bounds, before = bounds+1, has
		}
	}
	if len(r) != bounds {
		t.Fatalf("%v is not merged", r)
	}
}

func TestARecordIsMissingOnceWhetherOrNotItsEpochIsKnown(t *testing.T) {
	w := written{}
	for i, c := range []struct {
		Place
		missing bool
	}{
		{Place{Offset: 0, Epoch: unknownEpoch}, true},
		{Place{Offset: 0, Epoch: 3}, false},
		{Place{Offset: 2, Epoch: 3}, true},
		{Place{Offset: 2, Epoch: unknownEpoch}, false},
		{Place{Offset: 2, Epoch: 4}, true},          // The log was cut.
		{Place{Offset: 2, Epoch: 3, Gap: 1}, false}, // A later reading skips the dead letter at offset 1.
		{Place{Offset: 1, Epoch: 3}, true},
	} {
		if got := w.add(c.Place); got != c.missing {
			t.Errorf("step %d: %+v is missing: %v", i, c.Place, got)
		}
	}
}

func TestTheEffectsOfStatements(t *testing.T) {
	for text, want := range map[string][2]effect{ // in PostgreSQL, and in SQLite
		"":                                   {stays, stays},
		" commit ":                           {ends, ends},
		"-- it's\n/* ; */End":                {ends, ends},
		"SELECT $1,$2;;ROLLBACK AND CHAIN":   {ends, ends},
		"PREPARE TRANSACTION 'a'":            {ends, ends},
		"rollback -- to a":                   {ends, ends},
		"ROLLBACK TO a; COMMIT":              {ends, ends},
		"ROLLBACK TRANSACTION TO a; RELEASE": {recovers, recovers},
		"SELECT 1; ROLLBACK TO a":            {stays, stays},
		`SELECT 'it''s; end', "a;end"`:       {stays, stays},
		"SELECT CASE WHEN a THEN 1 END":      {stays, stays},
		`SELECT date'\', a$b$; ABORT`:        {ends, ends},
		`SELECT E'a''\'; end'`:               {stays, ends},
		"DO $a$ BEGIN x($$); END $a$":        {stays, ends},
		"/* /* */ COMMIT */":                 {stays, ends},
		"SELECT [a;end], `;end`":             {ends, stays},
		"SELECT \xff, é /* open":             {stays, stays},
	} {
		if got := [2]effect{postgres.effectOf(text), sqlite.effectOf(text)}; got != want {
			t.Errorf("%q has the effects %v, not %v", text, got, want)
		}
	}
}
