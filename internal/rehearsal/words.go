package rehearsal

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// timesInText matches the usual forms of a date and of a time of day, also where they have several words. The runs do not show that a
// date is noise.
var timesInText = regexp.MustCompile(`(?i)\b((mon|tue|wed|thu|fri|sat|sun)[a-z]*,? +)?(\d{1,2}\.? +)?` +
	`(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*( +\d{1,2},?)?( +\d{4})?\b` +
	`|\b\d{1,4}[-./]\d{1,2}[-./]\d{1,4}|\d{1,2}:\d\d(:\d\d([.,]\d+)?)?( ?[ap]m)?( +\d{4}\b)?`)

// wordsOf cuts a text where no random id has a sign. It gives nothing of other values.
func wordsOf(tree any) []string {
	switch tree.(type) {
	case text, string:
		return strings.FieldsFunc(timesInText.ReplaceAllString(leafText(tree), "0:0"), func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",;&|", r) })
	}
	return nil
}

// steadyWordsDiffer reports whether texts that differ from run to run have words in common that the value before lacks in their place.
// One random id must not hide the rest of a sentence.
func steadyWordsDiffer(before any, now []any, isClock func(before, now string) bool) bool {
	was, runs := wordsOf(before), mapped(now, wordsOf)
	if slices.ContainsFunc(runs, func(words []string) bool { return len(words) != len(runs[0]) }) {
		return false
	}
	for i, word := range runs[0] {
		if slices.ContainsFunc(runs, func(words []string) bool { return words[i] != word }) {
			continue
		}
		if len(was) != len(runs[0]) || was[i] != word && !isClock(was[i], word) {
			return true
		}
	}
	return false
}
