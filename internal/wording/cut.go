package wording

import "strings"

// Cut shortens a text to at most so many bytes, and adds an ellipsis if it has left something out.
func Cut(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return Head(text, most) + "…"
}

// Head returns at most the first so many bytes of a text, as valid UTF-8. It adds no ellipsis, so it suits a limit that must hold to the byte.
func Head(text string, most int) string {
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

// Tail returns at most the last so many bytes of a text, as valid UTF-8.
func Tail(text string, most int) string {
	return strings.ToValidUTF8(text[max(len(text)-most, 0):], "")
}
