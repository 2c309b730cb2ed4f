package lenient

import (
	"encoding/base64"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// jsonNumber is the syntax of a number. It keeps out what only package strconv takes for one, such as 0x10 and 007.
var jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$`)

// isPlain reports whether a text is a JSON number without a fraction or an exponent. Most numbers are, and need no regular expression.
func isPlain(text string) bool {
	digits := strings.TrimPrefix(text, "-")
	for i := range len(digits) {
		if digits[i] < '0' || digits[i] > '9' {
			return false
		}
	}
	return digits == "0" || digits != "" && digits[0] != '0'
}

// A decimal is the size of a number: digits × 10^exponent. The digits have no zero at either end, so zero has none.
type decimal struct {
	digits   string
	exponent int
}

func decimalOf(number string) decimal {
	mantissa, power, _ := strings.Cut(strings.ToLower(strings.TrimPrefix(number, "-")), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	all := strings.TrimLeft(whole+fraction, "0")
	digits := strings.TrimRight(all, "0")
	if digits == "" {
		return decimal{}
	}
	exponent, _ := strconv.ParseInt(power, 10, 31) // 0 without one, and the nearest value if it is too large
	return decimal{digits, int(exponent) + len(all) - len(digits) - len(fraction)}
}

// setInteger sets an integer to decimal digits, and reports whether they fit.
func setInteger(v reflect.Value, text string) bool {
	switch {
	case v.CanInt():
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		v.SetInt(n)
		return err == nil
	case v.CanUint():
		n, err := strconv.ParseUint(text, 10, v.Type().Bits())
		v.SetUint(n)
		return err == nil
	}
	return false
}

// setWhole sets an integer to a number with a whole value, such as 1200, 1200.0 or 1.2e3. It reports false for a text that is no number.
func setWhole(v reflect.Value, text string) (done bool, err error) {
	if isPlain(text) && setInteger(v, text) {
		return true, nil
	}
	if !jsonNumber.MatchString(text) {
		return false, nil
	}
	const mostDigits = 20 // of a uint64
	d := decimalOf(text)
	if d.exponent < 0 {
		return false, fmt.Errorf("%.40s is not a whole number", text)
	}
	digits := "0" + d.digits + strings.Repeat("0", min(d.exponent, mostDigits))
	if text[0] == '-' && d.digits != "" {
		digits = "-" + digits
	}
	if !setInteger(v, digits) {
		return false, fmt.Errorf("%.40s does not fit into %s", text, v.Type())
	}
	return true, nil
}

// setFloat sets a float to a number. It reports false for a text that is no number.
func setFloat(v reflect.Value, text string, quoted bool) (done bool, err error) {
	special := text == "NaN" || text == "Infinity" || text == "-Infinity"
	if !special && (quoted && !jsonNumber.MatchString(text) || text == "true" || text == "false") {
		return false, nil
	}
	f, fits := parseFloat(text, v.Type().Bits(), quoted)
	if !fits {
		return false, fmt.Errorf("%.40s does not fit into %s without rounding", text, v.Type())
	}
	v.SetFloat(f)
	return true, nil
}

// parseFloat reads a number as a float of so many bits. A number with a fraction or an exponent was a float, and gives the nearest one. An
// integer, and a decimal in quotes, is exact: it fits only if the float has that value, or is written with the same digits.
func parseFloat(text string, bits int, quoted bool) (f float64, fits bool) {
	f, err := strconv.ParseFloat(text, bits)
	if err != nil {
		return 0, false
	}
	short := len(text) <= 6 || bits == 64 && len(text) <= 15 // a float keeps so many digits
	if !quoted && (short || !isPlain(text)) || math.IsNaN(f) || math.IsInf(f, 0) {
		return f, true
	}
	const allDigits = 767 // of the longest float64
	d := decimalOf(text)
	return f, d == decimalOf(strconv.FormatFloat(f, 'e', -1, bits)) || d == decimalOf(strconv.FormatFloat(f, 'e', allDigits, bits))
}

// decimalIn returns the number of a google.type.Decimal, or of the scale and the bytes that Confluent and Debezium write.
func decimalIn(object []byte) (number string, is bool) {
	if name, inner := unwrap(object); name == "value" && inner[0] == '"' {
		number = string(unquote(inner))
		return number, jsonNumber.MatchString(number)
	}
	var d struct {
		Value *string
		Scale *int16
	}
	const mostText = 2000 // the time to make digits of bytes grows faster than their number
	if Unmarshal(object, &d) != nil || d.Value == nil || d.Scale == nil || len(*d.Value) > mostText {
		return "", false
	}
	data, err := base64.StdEncoding.DecodeString(*d.Value)
	n := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 { // two's complement
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	if scale := int(*d.Scale); scale < 0 || scale > 127 {
		return fmt.Sprintf("%se%d", n, -scale), err == nil
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(*d.Scale)), nil)
	return new(big.Rat).SetFrac(n, unit).FloatString(int(*d.Scale)), err == nil
}
