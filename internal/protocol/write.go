package protocol

import (
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// AppendAnswer is the reverse of ParseAnswer, which names the fields. It writes the answers of the Go SDK, and those of recorded calls.
func AppendAnswer(dst []byte, a *Answer) []byte {
	member, size := a.member()
	dst = appendHead(slices.Grow(dst, sizeMessage(member, size)), member, size)
	if a.Incomplete {
		for i := range a.Missing {
			dst = a.Missing[i].append(dst)
		}
		if len(a.Wanted) > 0 {
			dst = appendBytes(dst, wantedField, a.Wanted)
		}
		for _, name := range a.Names {
			dst = appendBytes(dst, namesField, bytesOf(name))
		}
		return dst
	}
	for i := range a.Mutations {
		dst = a.Mutations[i].append(dst)
	}
	for i := range a.Messages {
		dst = a.Messages[i].append(dst)
	}
	for i := range a.Delayed {
		dst = a.Delayed[i].append(dst)
	}
	for i := range a.Egresses {
		dst = a.Egresses[i].append(dst)
	}
	if a.Taken != nil {
		dst = appendBytes(dst, WideField, a.Taken)
	}
	return dst
}

// SizeAnswer is the number of bytes that an answer has as a FromFunction of 3.x.
func SizeAnswer(a *Answer) int { return sizeMessage(a.member()) }

// member returns the field of FromFunction that holds the answer, and the size of its content.
func (a *Answer) member() (num protowire.Number, size int) {
	if a.Incomplete {
		for i := range a.Missing {
			size += sizeMessage(1, a.Missing[i].size())
		}
		if len(a.Wanted) > 0 {
			size += sizeMessage(wantedField, len(a.Wanted))
		}
		for _, name := range a.Names {
			size += sizeMessage(namesField, len(name))
		}
		return incompleteContext, size
	}
	for i := range a.Mutations {
		size += sizeMessage(1, a.Mutations[i].size())
	}
	for i := range a.Messages {
		size += sizeMessage(2, a.Messages[i].size())
	}
	for i := range a.Delayed {
		size += sizeMessage(3, a.Delayed[i].size())
	}
	for i := range a.Egresses {
		size += sizeMessage(4, a.Egresses[i].size())
	}
	if a.Taken != nil {
		size += sizeMessage(WideField, len(a.Taken))
	}
	return invocationResult, size
}

// Of each part below, size is that of its content, and append appends the content behind its tag and length.

func (s *StateSpec) size() int {
	return sizeText(1, s.Name) + sizeMessage(2, s.sizeExpiration()) + sizeText(3, s.Type)
}

func (s *StateSpec) sizeExpiration() int {
	return sizeNumber(1, uint64(s.Mode)) + sizeNumber(2, inMilliseconds(s.ExpireAfter))
}

func (s *StateSpec) append(dst []byte) []byte {
	dst = appendText(appendHead(dst, 1, s.size()), 1, s.Name)
	dst = appendNumber(appendHead(dst, 2, s.sizeExpiration()), 1, uint64(s.Mode))
	dst = appendNumber(dst, 2, inMilliseconds(s.ExpireAfter))
	return appendText(dst, 3, s.Type)
}

func (m *Mutation) size() int {
	if m.Delete {
		return sizeText(2, m.Name)
	}
	return sizeNumber(1, 1) + sizeText(2, m.Name) + sizeMessage(3, SizeTypedValue(m.Type, m.Value))
}

func (m *Mutation) append(dst []byte) []byte {
	dst = appendHead(dst, 1, m.size())
	if m.Delete {
		return appendText(dst, 2, m.Name)
	}
	dst = appendText(appendNumber(dst, 1, 1), 2, m.Name)
	return AppendTypedValue(appendHead(dst, 3, SizeTypedValue(m.Type, m.Value)), m.Type, m.Value)
}

func (m *Message) size() int {
	return sizeMessage(1, sizeAddress(m.Target)) + sizeMessage(2, len(m.Argument))
}

func (m *Message) append(dst []byte) []byte {
	return appendBytes(appendTarget(appendHead(dst, 2, m.size()), 1, &m.Target), 2, m.Argument)
}

func (m *DelayedMessage) size() int {
	if m.Forget {
		return sizeNumber(10, 1) + sizeNumber(forgetField, 1)
	}
	if m.Cancel {
		return sizeNumber(10, 1) + sizeText(11, m.Token)
	}
	return sizeNumber(1, inMilliseconds(m.Delay)) + sizeMessage(2, sizeAddress(m.Target)) + sizeMessage(3, len(m.Argument)) + sizeText(11, m.Token)
}

func (m *DelayedMessage) append(dst []byte) []byte {
	dst = appendHead(dst, 3, m.size())
	if m.Forget {
		return appendNumber(appendNumber(dst, 10, 1), forgetField, 1)
	}
	if m.Cancel {
		return appendText(appendNumber(dst, 10, 1), 11, m.Token)
	}
	dst = appendTarget(appendNumber(dst, 1, inMilliseconds(m.Delay)), 2, &m.Target)
	return appendText(appendBytes(dst, 3, m.Argument), 11, m.Token)
}

func (m *EgressMessage) size() int { return m.sizeAround(m.sizeArgument()) }

func (m *EgressMessage) sizeAround(argument int) int {
	return sizeText(1, m.Egress.Namespace) + sizeText(2, m.Egress.Name) + sizeMessage(3, argument)
}

func (m *EgressMessage) append(dst []byte) []byte {
	argument := m.sizeArgument()
	dst = appendText(appendHead(dst, 4, m.sizeAround(argument)), 1, m.Egress.Namespace)
	dst = appendText(dst, 2, m.Egress.Name)
	return m.appendArgument(appendHead(dst, 3, argument))
}

// recordHead is how the TypedValue of a Kafka record begins: all but its value.
var recordHead = AppendTypedValue(nil, KafkaProducerRecordType, nil)

func (m *EgressMessage) sizeArgument() int {
	if r := RecordOf(m); r != nil {
		return len(recordHead) + sizeMessage(3, r.size())
	}
	return len(m.Argument)
}

func (m *EgressMessage) appendArgument(dst []byte) []byte {
	if r := RecordOf(m); r != nil {
		return r.append(append(dst, recordHead...))
	}
	return append(dst, m.Argument...)
}

func (r *KafkaProducerRecord) size() int {
	size := sizeText(1, r.Key) + sizeText(3, r.Topic) + sizeMetadata(r.Headers)
	if len(r.Value) > 0 {
		size += sizeMessage(2, len(r.Value))
	}
	return size
}

func (r *KafkaProducerRecord) append(dst []byte) []byte {
	dst = appendText(appendHead(dst, 3, r.size()), 1, r.Key)
	if len(r.Value) > 0 {
		dst = appendBytes(dst, 2, r.Value)
	}
	return appendMetadata(appendText(dst, 3, r.Topic), r.Headers) // headers have the number and the form of metadata
}

func appendTarget(dst []byte, num protowire.Number, a *Address) []byte {
	return AppendAddress(appendHead(dst, num, sizeAddress(*a)), *a)
}

// inMilliseconds is the reverse of milliseconds, also for what that has cut to 292 years.
func inMilliseconds(d time.Duration) uint64 {
	if d == math.MaxInt64 {
		return uint64(d.Milliseconds()) + 1
	}
	return uint64(d.Milliseconds())
}
