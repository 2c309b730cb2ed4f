package schemas

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"unicode/utf8"
)

// special are the bytes that cannot just be copied into a JSON string.
var special = func() (is [256]bool) {
	for c := range is {
		is[c] = c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf
	}
	return is
}()

// appendString appends text as a JSON string. Bytes that are no UTF-8 become U+FFFD, as Java reads them.
func appendString[T string | []byte](dst []byte, text T) []byte {
	for i := range len(text) {
		if special[text[i]] {
			return appendEscaped(dst, string(text))
		}
	}
	dst = append(dst, '"')
	dst = append(dst, text...)
	return append(dst, '"')
}

// appendEscaped leaves <, > and & as they are, as other writers of JSON do: the text of a key with several fields is its id.
func appendEscaped(dst []byte, text string) []byte {
	out := bytes.NewBuffer(dst)
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // a string always becomes JSON
	return out.Bytes()[:out.Len()-len("\n")]
}

// appendFloat appends a number, or the name of what is none, in quotes.
func appendFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}
	if size := math.Abs(f); size != 0 && (size < 1e-6 || size >= 1e21) {
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}
