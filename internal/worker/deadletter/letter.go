package deadletter

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// Letter is a record of the dead-letter topic with what its headers say.
type Letter struct {
	Record      *kgo.Record
	Headers     []kgo.RecordHeader // those of the record that it is of
	Application string
	Reason      string
	Detail      string

	Target    *protocol.Address // of a message
	Egress    string            // the egress or sink that a record was for
	Sender    string            // the address that sent a record which does not fit its schema
	Origin    *task.Origin      // of an ingress record; nil: not known
	Timestamp time.Time         // of the record that it is of; zero: not known
	LeftOut   int               // bytes of the value, if the topic did not take it

	lostHeaders bool      // the topic did not take them
	topicID     *[16]byte // of an invalid record; nil: the stored letter has none

	Attempts              int // that failed in a row, 0: not known
	FirstFailure          time.Time
	FirstError, LastError string
	LastFailure           time.Time
}

// Parse reads the headers of a record. What is missing or no worker wrote is zero.
func Parse(r *kgo.Record) Letter {
	l := Letter{Record: r}
	texts := map[string]string{}
	for _, h := range r.Headers {
		if strings.HasPrefix(h.Key, HeaderPrefix) {
			texts[h.Key] = string(h.Value)
		} else {
			l.Headers = append(l.Headers, h)
		}
	}
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(texts[name], 10, 64)
		return n
	}
	moment := func(name string) time.Time { return parseTime(texts[name]) }
	l.Application, l.Reason, l.Detail, l.Egress = texts[HeaderApplication], texts[HeaderReason], texts[HeaderDetail], texts[HeaderEgress]
	l.Timestamp, l.LeftOut = moment(HeaderTimestamp), int(number(HeaderValueBytes))
	l.topicID = parseTopicID(texts)
	l.lostHeaders = number(HeaderHeaderCount) > 0
	l.Attempts, l.FirstError, l.LastError = int(number(HeaderAttempts)), texts[HeaderFirstError], texts[HeaderLastError]
	l.FirstFailure, l.LastFailure = moment(HeaderFirstFailure), moment(HeaderLastFailure)
	if name, is := strings.CutSuffix(texts[HeaderAddress], "/"+string(r.Key)); is { // a message has the id as its key
		if strings.Contains(name, "/") && l.Egress == "" {
			l.Target = &protocol.Address{Type: protocol.SplitTypeName(name), ID: string(r.Key)}
		}
	}
	if l.Egress != "" {
		l.Sender = texts[HeaderAddress]
	}
	if texts[HeaderOffset] != "" && l.Egress == "" {
		l.Origin = &task.Origin{Topic: texts[HeaderTopic], Partition: int32(number(HeaderPartition)), Offset: number(HeaderOffset)}
		if epoch, err := strconv.ParseInt(texts[HeaderLeaderEpoch], 10, 32); err == nil {
			*l.Origin = l.Origin.In(int32(epoch))
		}
	}
	return l
}

// parseTime reads a time as headers have it; zero if it is none. time.Parse knows years of four digits only, but the calendar repeats itself
// every 400 years.
func parseTime(text string) time.Time {
	const cycle, cycleSeconds = 400, 146_097 * 24 * 60 * 60
	digits, rest, _ := strings.Cut(text, "-")
	year, err := strconv.ParseInt(digits, 10, 32)
	if err != nil || year <= 9999 {
		t, _ := time.Parse(timeFormat, text)
		return t
	}
	t, err := time.Parse(timeFormat, fmt.Sprintf("%d-%s", 2000+year%cycle, rest))
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(t.UnixMilli() + (year-2000)/cycle*cycleSeconds*1000).UTC()
}

// Clone returns a letter that keeps nothing in memory of the batch that it was read with.
func (l Letter) Clone() Letter {
	r := *l.Record
	r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), nil
	l.Record, l.Headers = &r, slices.Clone(l.Headers)
	for i := range l.Headers {
		l.Headers[i].Value = bytes.Clone(l.Headers[i].Value)
	}
	return l
}

// Size is about how many bytes the letter has.
func (l Letter) Size() int {
	size := len(l.Record.Key) + len(l.Record.Value) + len(l.Detail)
	for _, h := range l.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}
