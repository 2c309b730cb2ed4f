package traces

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// scope names this package as the source of spans.
const scope = "github.com/statefun-kafka/statefun-kafka/traces"

// encodeSpans makes an ExportTraceServiceRequest of opentelemetry/proto/collector/trace/v1: one resource with one scope.
func encodeSpans(resource []attribute, version string, spans []*span) []byte {
	inScope := message(nil, 1, slices.Concat(bytesField(nil, 1, scope), bytesField(nil, 2, version)))
	var one []byte
	for _, s := range spans {
		one = s.encode(one[:0])
		inScope = message(inScope, 2, one)
	}
	inScope = bytesField(inScope, 3, SchemaURL)
	content := message(nil, 1, appendAttributes(nil, 1, resource))
	content = message(content, 2, inScope)
	return message(nil, 1, bytesField(content, 3, SchemaURL))
}

// encode appends the message Span.
func (s *span) encode(b []byte) []byte {
	b = bytesField(b, 1, string(s.context.ID[:]))
	b = bytesField(b, 2, string(s.context.Span[:]))
	b = bytesField(b, 3, s.context.State)
	if s.parent != [8]byte{} {
		b = bytesField(b, 4, string(s.parent[:]))
	}
	b = bytesField(b, 5, s.name)
	b = varint(b, 6, uint64(s.kind))
	b = fixed64(b, 7, s.start)
	b = fixed64(b, 8, s.end)
	b = appendAttributes(b, 9, s.attributes)
	for i := range s.links {
		b = message(b, 13, encodeLink(&s.links[i]))
	}
	if s.droppedLinks > 0 {
		b = varint(b, 14, uint64(s.droppedLinks))
	}
	if s.failed {
		const codeError = 2
		b = message(b, 15, varint(bytesField(nil, 2, strings.ToValidUTF8(s.status, "\ufffd")), 3, codeError))
	}
	return flags(b, 16, s.context.Flags, s.remote)
}

func encodeLink(t *protocol.Trace) []byte {
	b := bytesField(nil, 1, string(t.ID[:]))
	b = bytesField(b, 2, string(t.Span[:]))
	b = bytesField(b, 3, t.State)
	return flags(b, 6, t.Flags, true)
}

// flags appends those of W3C, and whether the context comes from another process.
func flags(b []byte, field protowire.Number, w3c byte, remote bool) []byte {
	const known, isRemote = 0x100, 0x200
	all := uint32(w3c) | known
	if remote {
		all |= isRemote
	}
	return protowire.AppendFixed32(protowire.AppendTag(b, field, protowire.Fixed32Type), all)
}

// appendAttributes appends a KeyValue for each attribute.
func appendAttributes(b []byte, field protowire.Number, all []attribute) []byte {
	for i := range all {
		a := &all[i]
		var value []byte
		if a.isText {
			value = protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), strings.ToValidUTF8(a.text, "\ufffd"))
		} else {
			value = varint(nil, 3, uint64(a.number))
		}
		b = message(b, field, message(bytesField(nil, 1, a.key), 2, value))
	}
	return b
}

func message(b []byte, field protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), content)
}

// bytesField appends a string or bytes field; an empty one is left out.
func bytesField(b []byte, field protowire.Number, value string) []byte {
	if value == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), value)
}

func varint(b []byte, field protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), value)
}

func fixed64(b []byte, field protowire.Number, at time.Time) []byte {
	return protowire.AppendFixed64(protowire.AppendTag(b, field, protowire.Fixed64Type), uint64(at.UnixNano()))
}
