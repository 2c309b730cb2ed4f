package wording

import (
	"regexp"
)

// place matches where in a function's code an error arose, as the SDKs write it behind the error's message: (billing/invoice.py:42 in close).
var place = regexp.MustCompile(`\([^()\s]{1,120}:\d{1,7} in [^()\s]{1,80}\)`)

// Place returns the place in a function's code that the text of an error names, or an empty string.
func Place(text string) string { return place.FindString(text) }

// KeepPlace prepares the text of an error for being cut to most bytes. If that would cut off the place in the function's code, the message before
// the place is shortened instead. Other texts are returned as they are.
func KeepPlace(text string, most int) string {
	if len(text) <= most {
		return text
	}
	at := place.FindStringIndex(text)
	if at == nil || at[1] < most {
		return text
	}
	end := "… " + text[at[0]:at[1]]
	return Head(text, max(most-len(end), 0)) + end
}
