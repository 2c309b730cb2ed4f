package lint

import "testing"

func TestSearchesInOwnSentencesAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`strings.Contains(err.Error(), "401")`:                                1,
		`strings.Contains(fmt.Sprint(err), "denied")`:                         1,
		`text := strings.ToLower(e.Detail); strings.HasPrefix(text, "query")`: 1,
		`strings.CutSuffix(line.Message, again)`:                              1,
		`bytes.Contains(body, []byte(again))`:                                 1,
		`strings.Cut(text, "; try again")`:                                    1,
		`regexp.MustCompile("^call .+: ")`:                                    1,
		`form.FindStringSubmatch(c.Note)`:                                     1,
		`_ = err.Error() == "not found"`:                                      1,
		`switch err.Error() { case "not found": }`:                            1,
		`strings.ReplaceAll(err.Error(), "\n", "; ")`:                         0,
		`strings.HasPrefix(url, "https://")`:                                  0,
		`err = fmt.Errorf("read it: %w", err); _ = err != nil`:                0,
		`_ = err.Error() != logged`:                                           0,
	} {
		source := []byte("package a\nimport (\"bytes\"; \"fmt\"; \"regexp\"; \"strings\")\nconst again = \", trying again\"\nfunc f() { " + code + " }\n")
		tree, err := parse(map[string][]byte{"router/a.go": source, "router/a_test.go": source, "internal/wording/failedcall/failedcall.go": source})
		if err != nil {
			t.Fatal(err)
		}
		if found := ownSentences(tree); len(found) != want {
			t.Errorf("%s: %v, want %d problems", code, found, want)
		}
	}
}
