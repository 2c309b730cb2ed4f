package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"os"
	"sync/atomic"
)

// A rowFile continues the ring of each shard of the row cache with a larger ring on disk, in which
// bytes keep their positions. The file has no name and is never synced, so it ends with the process.
//
// The file consists of blocks. The checksum of a block covers its shard and position too, so an
// older block that a lost write has left in its place does not pass.
// Any goroutine may call read and size; write is for one at a time.
type rowFile struct {
	file   *os.File
	seed   maphash.Seed
	blocks uint64 // of each ring; a multiple of those in buffer
	buffer []byte // the blocks of one write
	// held has the positions [from, to) that can be read.
	held    [cacheShards]struct{ from, to atomic.Uint64 }
	written atomic.Uint64 // blocks of all rings
}

const (
	fileBlockBytes = 512
	fileBlockData  = fileBlockBytes - 8
	// Writes cover whole pages, or the system would first have to read them.
	pageBytes       = 4 << 10
	mostPagesAtOnce = 16
	// fileFactor is how many times larger than the memory of the cache the file may grow.
	fileFactor = 12
)

// A fileBuffer has room for the blocks of any entry.
type fileBuffer [(largestEntry/fileBlockData + 2) * fileBlockBytes]byte

var errChecksum = errors.New("a block has a wrong checksum")

// createRowFile makes the file for shards of a size.
func createRowFile(path string, shardBytes int) (*rowFile, error) {
	_ = os.Remove(path) // a crash may have left the name; if it stays, the next step fails
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, ownerOnly&^execute)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	atOnce := uint64(min(shardBytes/leastShardBytes, mostPagesAtOnce) * pageBytes)
	ring := min(fileFactor*uint64(shardBytes), indexReach) / atOnce * atOnce
	return &rowFile{file: file, seed: maphash.MakeSeed(), blocks: ring / fileBlockBytes, buffer: make([]byte, atOnce)}, nil
}

// end returns the position up to which the ring of a shard has been written.
func (f *rowFile) end(shard uint64) uint64 { return f.held[shard].to.Load() }

// size returns how many bytes of the disk are in use at most. Blocks that cannot be read any more
// keep their space.
func (f *rowFile) size() uint64 {
	return min(f.written.Load(), cacheShards*f.blocks) * fileBlockBytes
}

func (f *rowFile) offset(shard, block uint64) int64 {
	return int64((shard*f.blocks + block%f.blocks) * fileBlockBytes)
}

func (f *rowFile) checksum(shard, block uint64, data []byte) uint64 {
	return maphash.Bytes(f.seed, data[:fileBlockData]) ^ (block*cacheShards + shard)
}

// write copies the next blocks from a ring in memory, which has the positions from oldest on. If
// the ring has lost these blocks, write only skips them.
func (f *rowFile) write(shard uint64, ring []byte, oldest uint64) error {
	held, count := &f.held[shard], uint64(len(f.buffer)/fileBlockBytes)
	if step := count * fileBlockData; held.to.Load() < oldest {
		held.from.Store((oldest + step - 1) / step * step)
		held.to.Store(held.from.Load())
		return nil
	}
	first := held.to.Load() / fileBlockData
	for i := range count {
		block := f.buffer[i*fileBlockBytes:]
		n := copy(block[:fileBlockData], ring[(first+i)*fileBlockData%uint64(len(ring)):])
		copy(block[n:fileBlockData], ring)
		binary.LittleEndian.PutUint64(block[fileBlockData:], f.checksum(shard, first+i, block))
	}
	if first+count > f.blocks { // before the write, so that no reader takes it for damage
		held.from.Store(max(held.from.Load(), (first+count-f.blocks)*fileBlockData))
	}
	if _, err := f.file.WriteAt(f.buffer, f.offset(shard, first)); err != nil {
		return err
	}
	f.written.Add(count)
	held.to.Store((first + count) * fileBlockData)
	return nil
}

// read returns at least size bytes from a position on, or nil if the file does not hold them.
func (f *rowFile) read(buffer *fileBuffer, shard, position, size uint64) ([]byte, error) {
	held := &f.held[shard]
	if position+size > held.to.Load() || position < held.from.Load() {
		return nil, nil
	}
	first := position / fileBlockData
	count := (position+size-1)/fileBlockData + 1 - first
	for done := uint64(0); done < count; { // twice at the end of the ring
		n := min(count-done, f.blocks-(first+done)%f.blocks)
		if _, err := f.file.ReadAt(buffer[done*fileBlockBytes:][:n*fileBlockBytes], f.offset(shard, first+done)); err != nil {
			return nil, fmt.Errorf("read a block: %w", err)
		}
		done += n
	}
	if position < held.from.Load() { // overwritten meanwhile
		return nil, nil
	}
	for i := range count {
		block := buffer[i*fileBlockBytes:]
		if binary.LittleEndian.Uint64(block[fileBlockData:]) != f.checksum(shard, first+i, block) {
			return nil, errChecksum
		}
		copy(buffer[i*fileBlockData:], block[:fileBlockData])
	}
	return buffer[position%fileBlockData : count*fileBlockData], nil
}
