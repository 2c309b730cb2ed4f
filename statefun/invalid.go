package statefun

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"unicode"
)

// An InvalidMessageError says that the message is at fault, so that calling again with the same message is of no use. [Type.From], [On]
// and [ByType] return one for a message that they cannot read, and a function may return one for a message that breaks its own rules.
//
// Nothing of the call takes effect. A record of a topic then follows the invalidRecordHandling of its ingress, and a web client gets
// status 400 with the text of this error. Any other message waits until the function is corrected. Over HTTP it is status 422.
type InvalidMessageError struct {
	// Field is the path of the field that is at fault, such as items[2].price. It is empty if the whole message is at fault.
	Field string
	// Err is why. It may be nil.
	Err error
}

// The field and the cause may quote the message, which can be of any size. Each has its own limit, so that a long field leaves room for
// the cause.
const (
	maxFieldBytes = 150
	maxCauseBytes = 300
)

// Error names the field and the cause, in one line of less than 500 bytes.
func (e *InvalidMessageError) Error() string {
	text := "invalid message"
	if e.Field != "" {
		text += ": field " + oneLine(e.Field, maxFieldBytes)
	}
	if e.Err != nil {
		text += ": " + oneLine(e.Err.Error(), maxCauseBytes)
	}
	return text
}

// Unwrap returns the cause.
func (e *InvalidMessageError) Unwrap() error { return e.Err }

// oneLine returns text as UTF-8 without control characters, cut off after about limit bytes.
func oneLine(text string, limit int) string {
	var line strings.Builder
	for _, r := range text {
		if line.Len() >= limit {
			return line.String() + "..."
		}
		if unicode.IsControl(r) || unicode.IsSpace(r) {
			r = ' '
		}
		line.WriteRune(r)
	}
	return line.String()
}

// asInvalid returns the InvalidMessageError in the chain of err, or nil. An error of a codec
// with a nil pointer in it blames no message.
func asInvalid(err error) *InvalidMessageError {
	var invalid *InvalidMessageError
	if findError(err, isNilPointer) == nil {
		invalid, _ = errors.AsType[*InvalidMessageError](err)
	}
	return invalid
}

// isPassing reports whether an error of a codec says that it could not do its work now, so that the same message may be read later.
// That is so for a nil pointer too, once the codec is corrected.
func isPassing(err error) bool {
	if findError(err, isNilPointer) != nil {
		return true
	}
	_, busy := errors.AsType[*BusyError](err)
	_, network := errors.AsType[*net.OpError](err)
	failed, request := errors.AsType[*url.Error](err)
	request = request && failed.Op != "parse" // a URL in the message may be wrong
	return busy || network || request || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// notInvalid hides an InvalidMessageError in the chain of err. A codec may return one for a state or for a value that is sent, and the
// runtime must not drop the message of the call for that.
func notInvalid(err error) error {
	err = withoutNilPointers(err)
	if asInvalid(err) == nil {
		return err
	}
	return errors.New(err.Error())
}
