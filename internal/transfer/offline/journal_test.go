package offline

import "testing"

func TestEntriesOfReleasedVersionsTellTheirWork(t *testing.T) {
	for text, want := range map[string]Entry{
		`{"fromGeneration":1,"toGeneration":2,"fromPartitions":3,"toPartitions":5,"switched":true,"time":"2026-01-02T03:04:05.6Z"}`: {
			Work: Rescale, FromGeneration: 1, ToGeneration: 2, FromPartitions: 3, ToPartitions: 5, Switched: true},
		`{"fromGeneration":1,"toGeneration":1,"fromPartitions":3,"toPartitions":3,"switched":false,"restore":true,"time":"2026-01-02T03:04:05.6Z"}`: {
			Work: Restore, FromGeneration: 1, ToGeneration: 1, FromPartitions: 3, ToPartitions: 3},
		`{"savepoint":"savepoint-1","time":"the import of savepoint savepoint-1 is incomplete"}`: {Work: Import, Savepoint: "savepoint-1"},
	} {
		if got, err := parseEntry([]byte(text)); err != nil || got != want {
			t.Errorf("%s is read as %+v, %v", text, got, err)
		}
	}
}

func TestAnEntryIsReadAsItWasWritten(t *testing.T) {
	for _, e := range []Entry{
		{Work: Rescale, FromGeneration: 1, ToGeneration: 2, Switched: true}, {Work: Restore, FromGeneration: 1, ToGeneration: 1}, {Work: Import, Savepoint: "savepoint-1"},
	} {
		r, err := e.Record("app")
		if err != nil {
			t.Fatal(err)
		}
		if again, err := parseEntry(r.Value); err != nil || again != e {
			t.Errorf("%+v came back as %+v, %v", e, again, err)
		}
	}
}
