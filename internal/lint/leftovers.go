package lint

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
)

// The words are put together here so that this file does not hold what it looks for.
var (
	marks      = []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"}
	unfinished = regexp.MustCompile(`\b(` + strings.Join(marks, "|") + `)\b`)

	// homeFolder begins with a fixed character, so a search skips quickly to the places that count.
	homeFolder = regexp.MustCompile(`/(ro` + `ot|wo` + `rk|ho` + `me/[a-z]+|Us` + `ers/[a-z]+)/`)
	homePath   = regexp.MustCompile(`(^|[\s"'=(:` + "`" + `])` + homeFolder.String())
)

// leftovers finds what was meant to be done later, and paths that exist on one machine only, in every text file.
func leftovers(t *tree) []Problem {
	var problems []Problem
	for _, x := range t.texts {
		// The full patterns take seconds for the whole module, and hardly any file needs them.
		marked := slices.ContainsFunc(marks, func(mark string) bool { return bytes.Contains(x.content, []byte(mark)) })
		if !marked && !homeFolder.Match(x.content) {
			continue
		}
		for i, line := range bytes.Split(x.content, []byte("\n")) {
			if word := unfinished.Find(line); word != nil {
				problems = append(problems, Problem{File: x.name, Line: i + 1,
					Text: string(word) + ": do it, or file an issue and say here what holds today"})
			}
			if homePath.Match(line) {
				problems = append(problems, Problem{File: x.name, Line: i + 1, Text: "a path of one person's machine"})
			}
		}
	}
	return problems
}
