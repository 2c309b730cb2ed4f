package version

import (
	"fmt"
	"slices"
	"strings"
)

// Previous is the last release. No earlier one can work beside this program.
const Previous = "0.9.0"

// IsTooOld reports whether another program cannot work beside the one with the version own. A version
// without a number is too old, because the first releases reported a word or a commit. If own is such
// a version, a build has chosen its own names, which say nothing of releases. Nor does an empty one.
func IsTooOld(other, own string) bool {
	return other != "" && isBeforePrevious(other) && !isBeforePrevious(own)
}

// isBeforePrevious ignores what follows the number, because a release may call itself 1.2.3-dev.
func isBeforePrevious(text string) bool {
	return slices.Compare(numbersOf(text), numbersOf(Previous)) < 0
}

// numbersOf returns nil for a version that does not begin with three numbers.
func numbersOf(text string) []int {
	var major, minor, patch int
	if _, err := fmt.Sscanf(strings.TrimPrefix(text, "v"), "%d.%d.%d", &major, &minor, &patch); err != nil {
		return nil
	}
	return []int{major, minor, patch}
}
