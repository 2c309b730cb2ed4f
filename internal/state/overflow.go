package state

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// overflow keeps the entries that leave the memory of the row cache in a rowFile. They keep their
// slots in the index, so one small read finds a row, where Pebble searches several tables and
// decompresses a block.
//
// Pebble has every row too. So the file is dropped after any error, and when the disk gets full.
// The zero overflow never has a file. save and checkDisk are for the goroutine that writes.
type overflow struct {
	dir      string
	inMemory bool // the file would count as memory, and could take a container beyond its limit
	usage    func(dir string) (vfs.DiskUsage, error)
	log      *slog.Logger
	file     atomic.Pointer[rowFile]
	failures atomic.Int64

	checked time.Time // when checkDisk last did its work
	created time.Time // when the last attempt was made to create a file
	allowed bool      // another attempt may be made
	full    bool      // the last attempt found too little room, which the log has said
}

const (
	overflowName = "row-cache.tmp"
	// The file exists only while leastFreeBytes and a tenth of the disk are free.
	leastFreeBytes = 2 << 30
	leastFreeShare = 10
	diskCheckEvery = time.Second
	createEvery    = 10 * time.Minute
	// usualEntry is how much is read of an entry whose size is not known yet.
	usualEntry = 256
	// saveAhead covers the next entry, the gap that it may leave at the end of the ring, and the
	// rest of the last entry that it overwrites.
	saveAhead = 3 * largestEntry
)

var errLittleRoom = errors.New("the disk has too little free space")

// enable allows a file if the options ask for one. Windows cannot remove the name of an open file.
func (o *overflow) enable(options Options) {
	if _, onDisk := options.FS.(privateFS); onDisk && options.CacheFile && runtime.GOOS != "windows" {
		o.dir, o.usage, o.log = options.Dir, options.FS.GetDiskUsage, options.Logger
		o.inMemory = onTmpfs(options.Dir)
	}
}

// checkDisk frees the space of the file before Pebble could lack it, and allows a new file in time.
func (o *overflow) checkDisk(now time.Time) {
	if o.dir == "" || now.Sub(o.checked) < diskCheckEvery {
		return
	}
	o.checked, o.allowed = now, now.Sub(o.created) >= createEvery
	if f := o.file.Load(); f != nil {
		if err := o.checkRoom(); err != nil {
			o.drop(f, err)
		}
	}
}

func (o *overflow) checkRoom() error {
	if o.inMemory {
		return fmt.Errorf("%w: the folder is on a tmpfs, whose space is memory", errLittleRoom)
	}
	disk, err := o.usage(o.dir)
	if needed := leastFreeBytes + disk.TotalBytes/leastFreeShare; err == nil && disk.AvailBytes < needed {
		return fmt.Errorf("%w: %d MiB, and the file needs %d MiB to stay free", errLittleRoom, disk.AvailBytes>>20, needed>>20)
	}
	return err
}

// create makes the file, and returns nil if that is not possible now.
func (o *overflow) create(shardBytes int) (f *rowFile) {
	o.allowed, o.created = false, o.checked
	err := o.checkRoom()
	if err == nil {
		f, err = createRowFile(filepath.Join(o.dir, overflowName), shardBytes)
	}
	full := errors.Is(err, errLittleRoom)
	if err != nil && (!full || !o.full) {
		o.report(err)
	}
	o.full = full
	o.file.Store(f)
	return f
}

// drop closes a file, unless it has been dropped already. Reads that are under way fail harmlessly.
func (o *overflow) drop(f *rowFile, cause error) {
	if o.file.CompareAndSwap(f, nil) {
		f.file.Close()
		o.report(cause)
	}
}

func (o *overflow) report(err error) {
	const text = "the row cache does without its file for now: nothing is lost, but states that do not fit limits.stateCache are read more slowly"
	if errors.Is(err, errLittleRoom) {
		o.log.Info(text, "folder", o.dir, "reason", err)
		return
	}
	o.failures.Add(1)
	o.log.Warn(text, "folder", o.dir, "error", err)
}

func (o *overflow) close() {
	if f := o.file.Swap(nil); f != nil {
		f.file.Close()
	}
}

func (o *overflow) size() uint64 {
	if f := o.file.Load(); f != nil {
		return f.size()
	}
	return 0
}

// save writes what the next entry of a shard may overwrite. It returns the position below which
// entries must not be changed in place, because the file has them. No lock is held meanwhile.
func (o *overflow) save(shard uint64, s *cacheShard) (saved uint64) {
	f, ring := o.file.Load(), uint64(len(s.ring))
	if ring == 0 || s.next+saveAhead <= s.first+ring {
		return 0
	}
	if f == nil && o.allowed {
		f = o.create(s.size)
	}
	if f == nil {
		return 0
	}
	for f.end(shard)+ring < s.next+saveAhead {
		if err := f.write(shard, s.ring, max(s.next, ring)-ring); err != nil {
			o.drop(f, err)
			return 0
		}
	}
	return f.end(shard)
}

// fromFile is get for a row that has left the memory.
func (c *rowCache) fromFile(p int32, key []byte, hash uint64) (value []byte, known bool) {
	shard := hash % cacheShards
	s := &c.shards[shard]
	s.mu.Lock()
	_, position := s.find(hash)
	f := c.overflow.file.Load() // under the lock: once a file is dropped, entries that it has may change in place
	s.mu.Unlock()
	if f == nil || position == noPosition {
		return nil, false
	}
	var buffer fileBuffer
	for _, size := range [...]uint64{usualEntry, largestEntry} {
		data, err := f.read(&buffer, shard, position, size)
		if err != nil {
			c.overflow.drop(f, err)
		}
		if data == nil {
			break
		}
		if e, whole := c.shapes.parse(data); whole && e.is(p, key) {
			return e.copyValue(nil), true
		} else if whole {
			break
		}
	}
	return nil, false
}
