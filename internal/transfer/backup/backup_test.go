package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

var header = Header{Application: "shop", Time: time.Unix(1, 0).UTC(), Cluster: "c", Partitions: 3, Changelog: "shop-changelog", Mailbox: "shop-mailbox"}

// items are those of the file that written gives.
var items = []Item{
	{Row: state.Row{Key: []byte("v1"), Value: []byte{}}},
	{Partition: 2, Row: state.Row{Key: []byte("v2"), Value: bytes.Repeat([]byte("long "), 60)}},
	{Message: &Message{Key: []byte("k"), Value: []byte{0, 255}, Headers: []MessageHeader{{"a", []byte("1")}, {"a", nil}}, Time: time.Unix(2, 0).UTC()}},
}

func written(t *testing.T) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, header)
	for _, i := range items {
		switch {
		case err != nil:
		case i.Message != nil:
			err = w.Message(*i.Message)
		default:
			err = w.Row(i.Partition, i.Row)
		}
	}
	if err == nil {
		err = w.End()
	}
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func readAll(file []byte) (h Header, got []Item, err error) {
	r, err := NewReader(bytes.NewReader(file))
	if err != nil {
		return h, nil, err
	}
	for {
		i, err := r.Next()
		if errors.Is(err, io.EOF) {
			return r.Header, got, nil
		}
		if err != nil {
			return r.Header, got, err
		}
		got = append(got, i)
	}
}

func TestABackupIsReadAsItWasWritten(t *testing.T) {
	h, got, err := readAll(written(t))
	want := header
	want.Version = version
	if err != nil || h != want || !reflect.DeepEqual(got, items) {
		t.Errorf("%+v\n%+v\n%v", h, got, err)
	}
}

func TestEveryDamageIsFound(t *testing.T) {
	whole := written(t)
	line := bytes.IndexByte(whole, '\n') + 1
	for at := range whole {
		for _, bit := range []byte{1, 128} {
			changed := bytes.Clone(whole)
			changed[at] ^= bit
			if _, _, err := readAll(changed); err == nil {
				t.Errorf("byte %d with another bit is not found", at)
			}
		}
		_, _, err := readAll(whole[:at])
		if err == nil || at >= line && !strings.Contains(err.Error(), "the file ends here") {
			t.Errorf("a file of %d bytes: %v", at, err)
		}
	}
	if _, _, err := readAll(append(bytes.Clone(whole), '\n')); err == nil || !strings.Contains(err.Error(), "something follows the end") {
		t.Error(err)
	}
}

func TestABlockThatIsMissingOrTwiceIsFoundWhereItIs(t *testing.T) {
	whole := written(t)
	first := bytes.IndexByte(whole, '\n') + 1
	second := first + 1 + int(whole[first]) + checksumBytes
	missing := append(bytes.Clone(whole[:first]), whole[second:]...)
	twice := append(bytes.Clone(whole[:second]), whole[first:]...)
	for file, rows := range map[string]string{string(missing): "after 0 whole rows: the checksum is wrong", string(twice): "after 1 whole rows: the checksum is wrong"} {
		if _, _, err := readAll([]byte(file)); err == nil || !strings.Contains(err.Error(), rows) {
			t.Error(err)
		}
	}
}

func TestAnotherFileIsNoBackup(t *testing.T) {
	for text, want := range map[string]string{
		"": "is no backup", "no line": "is no backup", `{"export":{}}` + "\n": "is no backup", strings.Repeat("x", 3<<20): "is no backup",
		`{"backup":1}` + "\n": "lacks the application",
	} {
		if _, _, err := readAll([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v", text, err)
		}
	}
	if _, _, err := readAll([]byte(`{"backup":2,"application":"shop","partitions":1}` + "\n")); !errors.Is(err, protocol.ErrNewer) {
		t.Error(err)
	}
}

// endless goes on with zeros behind what is there.
type endless struct{ io.Reader }

func (e endless) Read(b []byte) (int, error) {
	if n, err := e.Reader.Read(b); err == nil {
		return n, nil
	}
	clear(b)
	return len(b), nil
}

// The length of a row is damaged, and a large backup goes on behind it.
func TestADamagedLengthTakesLittleMemory(t *testing.T) {
	whole := written(t)
	file := append(whole[:bytes.IndexByte(whole, '\n')+1], binary.AppendUvarint(nil, longestBlock)...)
	r, err := NewReader(endless{bytes.NewReader(file)})
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err = r.Next()
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > 2*longestBlock+16<<20 || err == nil || !strings.Contains(err.Error(), "the checksum is wrong") {
		t.Errorf("%d MiB, %v", took>>20, err)
	}
}
