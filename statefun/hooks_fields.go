package statefun

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/sdkhooks"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
)

// This file lets package sf refuse JSON that lacks a field. Programs of this package are older than
// that rule, and get the zero value.

func init() {
	sdkhooks.ReadWholeJSON = readWholeJSON
	sdkhooks.NeedFields = func(t any) any { return t.(interface{ needingFields() any }).needingFields() }
}

func (t Type[T]) needingFields() any {
	if c, is := t.codec.(jsonCodec[T]); is {
		c.needsFields = true
		t.codec = c
	}
	return t
}

func readWholeJSON(src []byte, into any) error {
	switch fault := (lenient.Reader{NeedsFields: true}).Unmarshal(src, into); {
	case fault == nil:
		return nil
	case fault.Path() == "":
		return notInvalid(fault.Err)
	default:
		return fmt.Errorf("field %s: %w", fault.Path(), notInvalid(fault.Err))
	}
}
