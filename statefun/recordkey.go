package statefun

import (
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

var errUnreadKey = errors.New("read the key of the record: the schema registry did not give its schema to the worker, whose log says why")

// RecordKey returns the key of the message's record, as the text that the topic's keyFormat makes of
// it. A key of several columns is JSON. The ingress needs forwardHeaders. The result is false for a
// message of a function, and for a record that has no key in that format.
//
// If the schema registry has refused the schema of the key, the key is unknown, and the call fails.
func (ctx *Context) RecordKey() (key string, present bool) {
	if _, isSent := ctx.Caller(); isSent {
		return "", false
	}
	for h := range ctx.message().metadata() {
		switch h.Key {
		case protocol.RecordKey:
			return string(h.Value), h.Value != nil
		case protocol.UnreadKey:
			ctx.fail(errUnreadKey)
			return "", false
		case topicHeader: // The worker does not repeat a key that is the id.
			key, present = ctx.Self().ID, true
		}
	}
	return key, present
}
