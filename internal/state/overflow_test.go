//go:build unix

package state

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func diskWith(free uint64) func(string) (vfs.DiskUsage, error) {
	return func(string) (vfs.DiskUsage, error) {
		return vfs.DiskUsage{AvailBytes: free, TotalBytes: 100 << 30}, nil
	}
}

// overflowing returns a store with the smallest row cache, on a disk that has room for its file.
func overflowing(t *testing.T) *Store {
	s := mustOpen(t, Options{Dir: t.TempDir(), ApplicationID: "app", CacheBytes: cacheShards * leastShardBytes, CacheFile: true})
	s.cache.overflow.usage, s.cache.overflow.inMemory = diskWith(50<<30), false
	s.cache.overflow.checkDisk(time.Now())
	return s
}

func TestTheRowCacheWithItsFileAgreesWithAMap(t *testing.T) {
	s, r := overflowing(t), rand.New(rand.NewPCG(1, 2))
	o, name := &s.cache.overflow, filepath.Join(s.dir, overflowName)
	os.WriteFile(name, nil, 0o600) // as a crash can leave it
	for range 3 {
		if hits := (&cacheModel{{}, {}}).exercise(t, s.cache, r, 25_000); hits < 80 || o.failures.Load() > 0 {
			t.Fatalf("%d%% of the reads are hits, and the file has failed %d times", hits, o.failures.Load())
		}
		s.cache.empty()
	}
	const limit = fileFactor * cacheShards * leastShardBytes
	if info, _ := o.file.Load().file.Stat(); info.Size() != limit || o.size() != limit || s.folder.has(name) {
		t.Errorf("the file has a name, or %d bytes and by its metric %d; want %d", info.Size(), o.size(), limit)
	}
	if err := s.Close(); err != nil || o.size() > 0 {
		t.Errorf("a closed store keeps %d bytes: %v", o.size(), err)
	}
}

func TestAFaultOfTheCacheFileCostsOnlyHits(t *testing.T) {
	for name, fault := range map[string]func(o *overflow, f *rowFile, earlier []byte){
		"flipped bits": func(_ *overflow, f *rowFile, _ []byte) {
			data, _ := io.ReadAll(io.NewSectionReader(f.file, 0, 1<<30))
			for i := 0; i < len(data); i += 499 {
				data[i] ^= 1
			}
			f.file.WriteAt(data, 0)
		},
		"lost writes": func(_ *overflow, f *rowFile, earlier []byte) { f.file.WriteAt(earlier, 0) },
		"cut off":     func(_ *overflow, f *rowFile, _ []byte) { f.file.Truncate(0) },
		"refused writes": func(o *overflow, f *rowFile, _ []byte) {
			data, _ := io.ReadAll(io.NewSectionReader(f.file, 0, 1<<30))
			f.file.Close()
			os.WriteFile(filepath.Join(o.dir, "copy"), data, 0o600)
			f.file, _ = os.Open(filepath.Join(o.dir, "copy"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, r, model := overflowing(t).cache, rand.New(rand.NewPCG(1, 2)), &cacheModel{{}, {}}
			o := &c.overflow
			model.exercise(t, c, r, 20_000)
			earlier, _ := io.ReadAll(o.file.Load().file)
			model.exercise(t, c, r, 3000)
			fault(o, o.file.Load(), earlier)
			if model.exercise(t, c, r, 3000); o.failures.Load() != 1 || o.size() > 0 {
				t.Errorf("%d failures, and a file of %d bytes", o.failures.Load(), o.size())
			}
			o.checkDisk(o.checked.Add(createEvery))
			if model.exercise(t, c, r, 3000); o.failures.Load() != 1 || o.size() == 0 {
				t.Errorf("later: %d failures, and a file of %d bytes", o.failures.Load(), o.size())
			}
		})
	}
}

func TestTheCacheFileLeavesAFullDiskToPebble(t *testing.T) {
	c, r, model := overflowing(t).cache, rand.New(rand.NewPCG(1, 2)), &cacheModel{{}, {}}
	o := &c.overflow
	for i, step := range []struct {
		after   time.Duration
		freeGiB uint64
		hasFile bool
	}{{0, 11, false}, {createEvery, 12, true}, {diskCheckEvery, 11, false}, {diskCheckEvery, 12, false}, {createEvery, 12, true}} {
		o.usage = diskWith(step.freeGiB << 30)
		o.checkDisk(o.checked.Add(step.after))
		if model.exercise(t, c, r, 3000); (o.size() > 0) != step.hasFile || o.failures.Load() > 0 {
			t.Errorf("step %d: %d failures, and a file of %d bytes", i, o.failures.Load(), o.size())
		}
	}
}

func TestAFolderInMemoryGetsNoCacheFile(t *testing.T) {
	c := overflowing(t).cache
	o := &c.overflow
	o.inMemory = true
	(&cacheModel{{}, {}}).exercise(t, c, rand.New(rand.NewPCG(1, 2)), 3000)
	if !o.full || o.size() > 0 || o.failures.Load() > 0 {
		t.Errorf("refused: %v, %d failures, and a file of %d bytes", o.full, o.failures.Load(), o.size())
	}
}

func TestStatesBeyondTheMemoryAreReadWithoutPebble(t *testing.T) {
	s, rows := overflowing(t), make([]Row, 3000)
	for i := range rows {
		rows[i] = counterRow(i, bytes.Repeat([]byte{byte(i)}, 200+i%10*100))
	}
	mustApply(t, s, Change{0, rows, at(1)})
	for i, row := range rows {
		if got, err := s.GetCached(0, row.Key); err != nil || !bytes.Equal(got, row.Value) {
			t.Fatalf("row %d is %.40q, %v", i, got, err)
		}
	}
	if reads := s.traffic.reads.Load(); reads > 30 {
		t.Errorf("Pebble was asked %d times", reads)
	}
}

// The rows are about as large as the file, so reads meet the writes that overwrite their blocks.
func TestReadersBesideTheWriterNeverGetAnOldValue(t *testing.T) {
	c := overflowing(t).cache
	var versions [3000]atomic.Uint64
	var ended atomic.Bool
	var readers sync.WaitGroup
	valueOf := func(id int, version uint64) []byte {
		return bytes.Repeat(binary.BigEndian.AppendUint64([]byte{byte(id), byte(id >> 8)}, version), 100)
	}
	for range 2 {
		readers.Go(func() {
			for id := 0; !ended.Load(); id = rand.IntN(len(versions)) {
				least := versions[id].Load()
				got, known := c.get(0, filterKey(uint32(id)))
				if known && !bytes.Equal(got, valueOf(id, max(least, binary.BigEndian.Uint64(got[2:])))) {
					t.Errorf("row %d is %.10x after version %d", id, got, least)
					return
				}
			}
		})
	}
	for version := range uint64(20_000) {
		id := rand.IntN(len(versions))
		c.put(0, []Row{{filterKey(uint32(id)), valueOf(id, version)}})
		versions[id].Store(version)
		switch version {
		case 8000:
			c.empty()
		case 12_000:
			c.overflow.close()
			c.overflow.checkDisk(time.Now().Add(createEvery))
		}
	}
	ended.Store(true)
	if readers.Wait(); c.overflow.failures.Load() > 0 {
		t.Error("an overwritten block or a closed file was taken for a failure")
	}
}
