package module

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A Share is a fixed part of all ids, in per cent. It has the same ids in every function and worker, with any number of partitions,
// and a larger share has all ids of a smaller one.
type Share float64

// AllIDs is the share that has every id.
const AllIDs Share = 100

// ParseShare reads a share such as 5% or 0.5 %. The sign is required: 0.5 alone could mean either half of the ids or one in 200.
func ParseShare(s string) (Share, error) {
	number, hasSign := strings.CutSuffix(strings.TrimSpace(s), "%")
	percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || !hasSign || !(percent >= 0 && percent <= 100) {
		return 0, fmt.Errorf("%q is not a share: write a number from 0 to 100 and a per cent sign, as 5%% or 0.5%%", s)
	}
	return Share(percent), nil
}

// Has reports whether an id is in the share. The high bits of the hash decide; the partition depends on all of them, so each
// partition has about the same share.
func (s Share) Has(id string) bool {
	return s >= AllIDs || float64(protocol.KeyHash(id)) < float64(s)/100*(1<<31)
}

// String returns the share as it is written in a module.
func (s Share) String() string { return strconv.FormatFloat(float64(s), 'f', -1, 64) + "%" }
