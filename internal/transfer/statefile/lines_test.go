package statefile

import (
	"bytes"
	"encoding/binary"
	"io"
	"runtime"
	"strings"
	"testing"
	"unicode/utf16"
)

// endless is a line without an end. It counts what is read of it.
type endless struct{ read int }

var manyBytes = bytes.Repeat([]byte{'x'}, readAhead)

func (e *endless) Read(b []byte) (int, error) {
	n := copy(b, manyBytes) // at once: byte by byte it takes many seconds under the race detector
	e.read += n
	return n, nil
}

// allocated is how many bytes do takes in all.
func allocated(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// A disk image, or a dump of another program.
func TestAFileWithoutLinesIsRefusedInLittleMemory(t *testing.T) {
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{}}
	file := &endless{}
	var err error
	took := allocated(func() { _, err = importThrough(t, w, file) })
	if err == nil || !strings.Contains(err.Error(), "line 1: it is longer than 512 MiB: is this a file of state export?") {
		t.Error(err)
	}
	if took > 64<<20 || file.read > LongestLine+2*readAhead {
		t.Errorf("it took %d MiB of memory, and read %d MiB", took>>20, file.read>>20)
	}
}

// An export may have a state that was larger than the topic of another application takes. The others are imported.
func TestALineThatIsTooLongIsRefusedAlone(t *testing.T) {
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{}}
	long := io.LimitReader(&endless{}, 100<<20)
	file := io.MultiReader(strings.NewReader(lineOf("ada", "a", "first")+`{"function":"`), long, strings.NewReader("\"}\n"+lineOf("bob", "a", "second")))
	var report *Report
	var err error
	took := allocated(func() { report, err = importThrough(t, w, file) })
	if err != nil || report.Values != 2 || report.Refused != 1 || len(w.has) != 2 {
		t.Fatalf("%+v, %v", report, err)
	}
	if want := "line 2: it is longer than 9437184 bytes, more than any state that"; !strings.Contains(report.Problems[0], want) || took > 64<<20 {
		t.Errorf("%q in %d MiB of memory, want %q", report.Problems[0], took>>20, want)
	}
}

// Windows PowerShell writes what a program prints to a file as UTF-16.
func TestLinesInUTF16AreUnderstood(t *testing.T) {
	text := "\ufeff" + lineOf("Jörg", "a", "😀") + lineOf("ada", "a", "x")
	for name, order := range map[string]binary.AppendByteOrder{"little endian": binary.LittleEndian, "big endian": binary.BigEndian} {
		var file []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			file = order.AppendUint16(file, unit)
		}
		got, err := readAll(t.Context(), file)
		if err != nil || len(got) != 2 || got[0].Address.ID != "Jörg" || string(got[0].Bytes) != "😀" {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestWhatIsNoLineOfJSONIsNamed(t *testing.T) {
	line := strings.TrimSpace(lineOf("ada", "a", "x"))
	for text, want := range map[string]string{
		"[" + line + "]":                 "line 1: it is a JSON array",
		"[\n" + line + "\n]":             "line 1: it is a JSON array",
		"{\n  \"function\": \"t/f\"\n}":  "line 1: the object continues in the next line",
		line + "\r" + line:               "line 1: it has the line ends of old Macs",
		"```json\n" + line:               "line 1: it begins with \"```json\"",
		"function,id,state\nt/f,ada,a\n": "line 1: it begins with \"function,id,\", but a file has an object of JSON on each line",
	} {
		if got, err := readAll(t.Context(), []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is read as %+v, %v, want %q", text, got, err, want)
		}
	}
}
