package transaction

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Metadata stands beside each committed offset. It proves the outcome of a transaction whose end was not acknowledged, and
// names the producer for people who look at the group. Groups have stored its words, and 0.9.0 reads
// them during a rolling upgrade, so the words and their order must stay.
type Metadata struct {
	Transaction, Producer string
	// Admin is the admin address of the worker that owns the partition; empty: it has none. It stands in
	// the producer's word, last.
	Admin string
	// Recording is the run in which the calls of the partition's last transaction were recorded (package recording); empty: they were not.
	// It stands in the producer's word too, before Admin, which is read to the end of the word.
	Recording string
	// Reading says how far the owner has read beyond the offset (package horizon). It stands in the producer's word too, first. It has no space and no
	// semicolon.
	Reading string
	Guess   bool // written with a barrier, before the progress rows were known; never compared
}

// metadataVersion is the first word. A later version that changes the meaning changes the number.
const (
	metadataName    = "statefun-kafka/"
	metadataVersion = metadataName + "1"
)

const (
	adminMark     = ";admin="
	readingMark   = ";read="
	recordingMark = ";recording="
)

// String writes: version transaction producer[;read=…][;recording=run][;admin=URL] sure|guess
func (m Metadata) String() string {
	sure := "sure"
	if m.Guess {
		sure = "guess"
	}
	producer := m.Producer
	if m.Reading != "" {
		producer += readingMark + m.Reading
	}
	if m.Recording != "" {
		producer += recordingMark + m.Recording
	}
	if len(strings.Fields(m.Admin)) == 1 { // an address with a space is none, and would keep every worker from reading the rest
		producer += adminMark + m.Admin
	}
	return fmt.Sprintf("%s %s %s %s", metadataVersion, m.Transaction, producer, sure)
}

// ParseMetadata reports false for metadata that somebody else wrote, and an error for those of a newer version of this
// program: compared as if they were somebody else's, they would be taken for an operator's change.
func ParseMetadata(s string) (m Metadata, ours bool, err error) {
	words := strings.Fields(s)
	if len(words) == 0 || !strings.HasPrefix(words[0], metadataName) {
		return m, false, nil
	}
	if len(words) != 4 || words[0] != metadataVersion {
		return m, false, fmt.Errorf("offset metadata %q is unknown, this build reads %s: %w", words[0], metadataVersion, protocol.ErrNewer)
	}
	producer, admin, _ := strings.Cut(words[2], adminMark)
	producer, run, _ := strings.Cut(producer, recordingMark)
	producer, reading, _ := strings.Cut(producer, readingMark)
	return Metadata{Transaction: words[1], Producer: producer, Admin: admin, Recording: run, Reading: reading, Guess: words[3] == "guess"}, true, nil
}

// StampOf reads from the metadata of an offset which transaction has changed its partition last, and in which run of recording. What cannot be
// read names no run, and so counts as a gap.
func StampOf(metadata string) recording.Stamp {
	m, _, _ := ParseMetadata(metadata)
	if m.Guess { // a barrier's: its worker may not be the one that had applied calls
		m.Transaction = ""
	}
	return recording.Stamp{Transaction: m.Transaction, Run: m.Recording}
}

// IsLater tells whether a transaction is a later one of the same process than another.
func IsLater(id, other string) bool {
	process, n := cutNumber(id)
	same, m := cutNumber(other)
	return process == same && n > m
}

func cutNumber(id string) (process string, number int64) {
	at := strings.LastIndexByte(id, '/')
	number, err := strconv.ParseInt(id[at+1:], 10, 64)
	if at < 0 || err != nil {
		return id, 0
	}
	return id[:at], number
}
