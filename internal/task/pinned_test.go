package task

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

var printTrace = flag.Bool("print-trace", false, "print the traces of TestTracesKeepTheirDigests; choose one with -run")

const pinnedSeeds = 100

// TestTracesKeepTheirDigests pins what a task does. For each mode and seed, a driver plays the worker
// and writes down all that the task tells it. A change that only moves code changes no digest. To see
// what has changed, compare the output of this command before and after:
//
//	go test ./internal/task -v -run 'TestTracesKeepTheirDigests/arrival/07' -print-trace
//
// If the change is meant, -rewrite writes the new digests.
func TestTracesKeepTheirDigests(t *testing.T) {
	for _, mode := range testedModes {
		t.Run(mode, func(t *testing.T) { checkDigests(t, mode) })
	}
}

func checkDigests(t *testing.T, mode string) {
	file := filepath.Join("testdata", mode+".digests")
	lines := make([]string, pinnedSeeds)
	copy(lines, strings.SplitAfter(string(must(os.ReadFile(file))), "\n"))
	for seed := range uint64(pinnedSeeds) {
		t.Run(fmt.Sprintf("%02d", seed), func(t *testing.T) {
			digest := sha256.New()
			out := io.Writer(digest)
			if *printTrace {
				out = io.MultiWriter(digest, os.Stdout)
			}
			newDriver(t, mode, seed, out).run()
			line := fmt.Sprintf("%02d %x\n", seed, digest.Sum(nil)[:8])
			if line != lines[seed] && !*rewrite {
				t.Errorf("the trace gives %q, and %s has %q: -print-trace shows it", line, file, lines[seed])
			}
			lines[seed] = line
		})
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(strings.Join(lines, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// renamingDisk stores the generations of maps under serial numbers. Generations are random, and would
// otherwise decide the bytes of rows, and the order in which a sweep finds them.
type renamingDisk struct {
	disk  *disk
	other map[string]string // the number of each generation, and the generation of each number
}

// swap replaces the generation behind a marker by its number, or the number by its generation.
func (d *renamingDisk) swap(b []byte, marker string) []byte {
	const size = 16
	_, rest, _ := bytes.Cut(b, []byte(marker))
	if len(rest) < size {
		return b
	}
	name := string(rest[:size])
	if d.other[name] == "" {
		serial := fmt.Sprintf("generation%06d", len(d.other)/2)
		d.other[name], d.other[serial] = serial, name
	}
	b = bytes.Clone(b)
	copy(b[len(b)-len(rest):], d.other[name])
	return b
}

func (d *renamingDisk) swapKey(key []byte) []byte     { return d.swap(key, " "+drivenMap+" ") }
func (d *renamingDisk) swapValue(value []byte) []byte { return d.swap(value, textMap) }

func (d *renamingDisk) swapRow(r state.Row) state.Row {
	return state.Row{Key: d.swapKey(r.Key), Value: d.swapValue(r.Value)}
}

func (d *renamingDisk) Get(key []byte) ([]byte, error) {
	value, err := d.disk.Get(d.swapKey(key))
	return d.swapValue(value), err
}

func (d *renamingDisk) Scan(from, to []byte, limit int, visit func(key, value []byte) error) error {
	return d.disk.Scan(d.swapKey(from), d.swapKey(to), limit, func(key, value []byte) error { return visit(d.swapKey(key), d.swapValue(value)) })
}

func (d *renamingDisk) ScanBack(from, to []byte, limit int, visit func(key, value []byte) error) error {
	return d.disk.ScanBack(d.swapKey(from), d.swapKey(to), limit, func(key, value []byte) error { return visit(d.swapKey(key), d.swapValue(value)) })
}
