package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/width"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Ids and values are written by users and by other systems. Nothing of them may break a line of the output, move the cursor of
// a terminal or turn the direction of its text.

// oneLine writes a value; one that holds more than printable characters is shown in quotes.
func oneLine(text string) string {
	if wording.Printable(text) {
		return text
	}
	return strconv.Quote(text)
}

// prose writes a message of somebody else, such as an error, on one line.
func prose(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if wording.Printable(text) {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// calledURL is what the text of a failed call begins with.
var calledURL = regexp.MustCompile(`^call \S+: `)

// cause is prose for a table, in which the function stands already: without the URL there is more of the reason.
func cause(text string) string { return calledURL.ReplaceAllString(prose(text), "") }

// cells is how many columns of a terminal a text takes.
func cells(text string) int {
	n := 0
	for _, r := range text {
		n += runeCells(r)
	}
	return n
}

func runeCells(r rune) int {
	if unicode.In(r, unicode.Mn, unicode.Me) {
		return 0 // an accent on the character before it
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// cut shortens a text to a number of columns.
func cut(text string, limit int) string {
	if cells(text) <= limit {
		return text
	}
	used := 0
	for i, r := range text {
		used += runeCells(r)
		if used >= limit {
			return text[:i] + "…"
		}
	}
	return text
}

// age is a time as people tell it: 45s, 12m, 3h, 5d.
func age(since time.Duration) string {
	switch {
	case since < time.Second:
		return "0s"
	case since < 2*time.Minute:
		return fmt.Sprintf("%ds", int(since.Seconds()))
	case since < 2*time.Hour:
		return fmt.Sprintf("%dm", int(since.Minutes()))
	case since < 48*time.Hour:
		return fmt.Sprintf("%dh", int(since.Hours()))
	}
	return fmt.Sprintf("%dd", int(since.Hours()/24))
}
