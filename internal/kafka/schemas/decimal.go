package schemas

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// maxDecimal bounds the bytes of a decimal: the time to make digits of them grows faster than their number.
const maxDecimal = 4096

// appendDecimal appends a number, which is given in two's complement, with so many digits after its point.
func appendDecimal(dst, number []byte, scale int) ([]byte, error) {
	if len(number) > maxDecimal {
		return dst, fmt.Errorf("a decimal of %d bytes, %d are allowed", len(number), maxDecimal)
	}
	var digits []byte
	if len(number) <= 8 {
		var n int64
		for i, b := range number {
			if i == 0 {
				n = int64(int8(b))
				continue
			}
			n = n<<8 | int64(b)
		}
		var room [20]byte
		digits = strconv.AppendInt(room[:0], n, 10)
	} else {
		n := new(big.Int).SetBytes(number)
		if number[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(number))*8))
		}
		digits = n.Append(nil, 10)
	}
	dst = append(dst, '"')
	if digits[0] == '-' {
		dst, digits = append(dst, '-'), digits[1:]
	}
	point := len(digits) - scale
	if point <= 0 {
		dst = append(dst, '0')
	} else {
		dst, digits = append(dst, digits[:point]...), digits[point:]
	}
	if scale > 0 {
		dst = append(dst, '.')
		for ; point < 0; point++ {
			dst = append(dst, '0')
		}
		dst = append(dst, digits...)
	}
	return append(dst, '"'), nil
}

// parseDecimal gives the bytes of a decimal; size is that of a fixed type, or -1. It never rounds.
func parseDecimal(text string, precision, scale, size int) ([]byte, error) {
	mantissa, exponent, scientific := strings.Cut(strings.ToLower(text), "e")
	shift := 0
	if scientific {
		var err error
		shift, err = strconv.Atoi(exponent)
		if err != nil {
			return nil, fmt.Errorf("%.40q is no decimal", text)
		}
		const far = 1 << 30 // beyond every precision, and sums with it do not overflow
		shift = min(max(shift, -far), far)
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimPrefix(whole, "-") + fraction
	if digits == "" {
		return nil, fmt.Errorf("%.40q is no decimal", text)
	}
	digits = strings.TrimLeft(digits, "0")
	if digits == "" {
		shift = 0 // zero
	}
	switch zeros := scale - len(fraction) + shift; {
	case len(digits)+zeros > precision:
		return nil, fmt.Errorf("%.40s has more digits than a decimal of %d with %d after the point", text, precision, scale)
	case zeros >= 0:
		digits += strings.Repeat("0", zeros)
	case strings.Trim(digits[max(len(digits)+zeros, 0):], "0") != "":
		return nil, fmt.Errorf("%.40s has more than %d digits after the point", text, scale)
	default:
		digits = digits[:max(len(digits)+zeros, 0)]
	}
	n, ok := new(big.Int).SetString("0"+digits, 10)
	if !ok {
		return nil, fmt.Errorf("%.40q is no decimal", text)
	}
	if strings.HasPrefix(whole, "-") {
		n.Neg(n)
	}
	return complement(n, size)
}

// complement gives a number in two's complement, in the fewest bytes if size is negative.
func complement(n *big.Int, size int) ([]byte, error) {
	bits := n.BitLen()
	if n.Sign() < 0 {
		bits = new(big.Int).Not(n).BitLen() // -128 has 8 bits as 127 has
	}
	need := bits/8 + 1
	if size < 0 {
		size = need
	}
	if size > maxDecimal {
		return nil, fmt.Errorf("a decimal of %d bytes, %d are allowed", size, maxDecimal)
	}
	if need > size {
		return nil, errors.New("the decimal is too large for its type")
	}
	if n.Sign() < 0 {
		n = new(big.Int).Add(n, new(big.Int).Lsh(big.NewInt(1), uint(size)*8))
	}
	return n.FillBytes(make([]byte, size)), nil
}
