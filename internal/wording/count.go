package wording

import "strconv"

// Count returns n followed by the singular if n is 1, and by the plural otherwise.
func Count(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return strconv.Itoa(n) + " " + plural
}
