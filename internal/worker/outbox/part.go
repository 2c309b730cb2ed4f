package outbox

import "bytes"

// partStart begins the payload of a row that has a part of its sender's row before. It is that of a record for the topic +, which cannot exist.
const partStart = "\x01\x01+\x00\x00\x00"

// NewPart returns the payload of a part. Only a target with a Deliverer of its own can have parts.
func NewPart(part []byte) []byte { return append([]byte(partStart), part...) }

// ParsePart is the reverse of NewPart.
func ParsePart(payload []byte) (part []byte, isPart bool) {
	return bytes.CutPrefix(payload, []byte(partStart))
}

// rowsOf returns for how many waiting rows a payload counts.
func rowsOf(payload []byte) int {
	if bytes.HasPrefix(payload, []byte(partStart)) || bytes.HasPrefix(payload, []byte(withdrawalStart)) {
		return 0
	}
	return 1
}
