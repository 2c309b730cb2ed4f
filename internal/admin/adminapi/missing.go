package adminapi

import (
	"strconv"
	"strings"
)

// Missing is a part of the application that an answer does not have.
type Missing struct {
	Worker     string  `json:"worker,omitempty" doc:"Worker that did not answer; absent if the partitions run on no worker"`
	Partitions []int32 `json:"partitions" nullable:"false" doc:"Partitions that are not in the answer"`
	Reason     string  `json:"reason"`

	reached bool // a worker has given the reason itself, so the way to it is not at fault
}

// String says what is missing, and why.
func (m *Missing) String() string {
	text := m.Reason
	if m.Worker != "" {
		text = "worker " + m.Worker + ": " + text
	}
	if len(m.Partitions) > 0 {
		text += " (partitions " + Ranges(m.Partitions) + ")"
	}
	return text
}

// Ranges writes sorted partitions as 0-3,7.
func Ranges(list []int32) string {
	var parts []string
	for i := 0; i < len(list); {
		last := i
		for last+1 < len(list) && list[last+1] == list[last]+1 {
			last++
		}
		text := strconv.Itoa(int(list[i]))
		if last > i {
			text += "-" + strconv.Itoa(int(list[last]))
		}
		parts = append(parts, text)
		i = last + 1
	}
	return strings.Join(parts, ",")
}
