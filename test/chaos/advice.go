package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
)

// attemptsFile is where advice.py notes the attempts of steps, in the folder of the run.
const attemptsFile = "attempts.jsonl"

// mostSteps fill several pages of a journal, and still fit into largestAnswer.
const mostSteps = 12

// stepsOf draws the number of steps that a trip takes. The kinds that race with a time-out take none.
func (t *trips) stepsOf(kind string) int {
	switch kind {
	case audit.WaitsForSignal, audit.WaitsForBank, audit.Unadvised:
		return mostSteps
	case audit.Plain, audit.Approved, audit.Declined, audit.Cancelled:
		return []int{0, 0, 3, mostSteps}[t.random.IntN(4)]
	}
	return 0
}

// stepEgresses are the documents that the SDK generates for advice.py, without their drain: each stop would wait that long for the slow bank.
func stepEgresses() (text string) {
	for _, name := range []string{"advise", "refuse"} {
		text += "---\nkind: statefun-kafka.v1/http-egress\nspec: {id: e2e.load/step." + name +
			", endpoint: e2e.load/*, concurrent: 100, perAddress: 100, timeout: 20s, maxAttempts: 5, giveUpAfter: 365d, maxAnswer: 1mb}\n"
	}
	return text
}

func readAttempts(dir string) (all []audit.Attempt, err error) {
	text, err := os.ReadFile(filepath.Join(dir, attemptsFile))
	if err != nil {
		return nil, fmt.Errorf("read the attempts of steps: %w", err)
	}
	for line := range bytes.Lines(text) {
		// A kill can cut a line short. Its attempt then has no result, and the audit reports a committed result that has no line.
		var a audit.Attempt
		if json.Unmarshal(line, &a) == nil {
			all = append(all, a)
		}
	}
	return all, nil
}
