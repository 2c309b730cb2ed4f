package task

import (
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A broker that becomes the leader of a topic partition without having all of it cuts the log off: records are gone, and
// others take their offsets. The leader epoch tells them apart. It grows with each new leader, and every record carries
// that of the leader who wrote it.
//
// A source remembers the newest epoch that it was read in, and writes it into its progress row. So it is committed with the
// position, also for a topic of another cluster, where no group has offsets. It stands behind the transaction's id. The
// progress rows of the first releases have none.

// UnknownEpoch is the leader epoch of a source that has read nothing yet, or whose stored progress row has no epoch.
const UnknownEpoch int32 = -1

const epochMark = " leader-epoch="

// withEpoch is what a progress row has as its transaction.
func withEpoch(transaction string, epoch int32) string {
	if epoch < 0 {
		return transaction
	}
	return transaction + epochMark + strconv.Itoa(int(epoch))
}

// Transaction is the id of the transaction that has written a progress row.
func Transaction(p state.Progress) string {
	id, _, _ := strings.Cut(p.Transaction, epochMark)
	return id
}

// Epoch is the newest leader epoch that a source had been read in when the row was written.
func Epoch(p state.Progress) int32 {
	_, digits, is := strings.Cut(p.Transaction, epochMark)
	epoch, err := strconv.ParseInt(digits, 10, 32)
	if !is || err != nil || epoch < 0 {
		return UnknownEpoch
	}
	return int32(epoch)
}

// Epoch is the newest leader epoch that the source was read in.
func (s *Source) Epoch() int32 { return s.epoch }

// An EpochStart says that the records from an offset on were written in a leader epoch.
type EpochStart struct {
	Offset int64
	Epoch  int32
}

// NoteEpochs gives records the epochs for their origins, before they are handed in. Epoch would not do
// for that: it is the newest one, and older records may still wait, or be read again after a crash.
func (s *Source) NoteEpochs(starts []EpochStart) {
	for _, start := range starts {
		for len(s.epochs) > 0 && s.epochs[len(s.epochs)-1].Offset >= start.Offset { // The reader was set back.
			s.epochs = s.epochs[:len(s.epochs)-1]
		}
		if n := len(s.epochs); n == 0 || s.epochs[n-1].Epoch != start.Epoch {
			s.epochs = append(s.epochs, start)
		}
	}
}

// forgetEpochs drops the epochs whose records are all done. So after a cut, the limit of the source's
// unfinished records also bounds its epochs, however often the partition gets a new leader.
func (s *Source) forgetEpochs() {
	kept, entries := s.epochs[:0], s.entries
	for i, start := range s.epochs {
		needed := i == len(s.epochs)-1 || s.epochs[i+1].Offset > s.next
		for !needed && len(entries) > 0 && entries[0].offset < s.epochs[i+1].Offset {
			needed = entries[0].left > 0 && entries[0].offset >= start.Offset
			entries = entries[1:]
		}
		if needed {
			kept = append(kept, start)
		}
	}
	s.epochs = kept
}

func (s *Source) epochOf(offset int64) int32 {
	for _, start := range slices.Backward(s.epochs) {
		if start.Offset <= offset {
			return start.Epoch
		}
	}
	return UnknownEpoch
}

// Enter says that the record at offset, which is not handed in yet, was written in a leader epoch. It must be said before a
// record of a newer epoch than Epoch is handed in, and may be said of any.
//
// Offsets from there on that were finished before the last take-over were those of other records, when their epoch was
// older: the log was cut off since, and what lies there now is to be processed.
func (s *Source) Enter(offset int64, epoch int32) {
	switch {
	case epoch <= s.epoch:
	case s.epoch != UnknownEpoch:
		s.unfinish(offset)
		s.epoch = epoch
	case len(s.recovered) == 0: // else it is not known in which epochs those were finished: remembered is what comes behind them
		s.epoch = epoch
	}
}

// unfinish forgets what was finished before the last take-over and not read again yet, from offset on.
func (s *Source) unfinish(offset int64) {
	n := len(s.recovered)
	for n > 0 && s.recovered[n-1].From >= offset {
		n--
	}
	s.recovered = s.recovered[:n]
	if n > 0 {
		s.recovered[n-1].To = min(s.recovered[n-1].To, offset-1)
	}
}
