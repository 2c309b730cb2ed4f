package redact

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
)

var (
	percentCode = regexp.MustCompile(`%[0-9A-F]{2}`)
	backslashes = strings.NewReplacer(`"`, `\"`, `\`, `\\`)
	controls    = strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`)
)

// spellingsOf lists the ways in which a server may write a value, each once. No spelling changes a letter or a digit of ASCII.
func spellingsOf(value string) []string {
	if url.QueryEscape(value) == value { // as with most tokens: nobody escapes any of its characters
		return []string{value}
	}
	all := slices.Concat([]string{value}, inURL(value), inQuotes(value), inHTML(value))
	slices.Sort(all)
	return slices.Compact(all)
}

func inURL(value string) []string {
	query := url.QueryEscape(value)
	strict := strings.ReplaceAll(query, "+", "%20")
	return []string{
		query, percentCode.ReplaceAllStringFunc(query, strings.ToLower), strict, strings.ReplaceAll(strict, "%2F", "/"),
		url.PathEscape(value), (&url.URL{Path: value}).EscapedPath(),
	}
}

// inQuotes lists the spellings in JSON, whose writers differ in what they escape, and in the errors of Go.
func inQuotes(value string) []string {
	slashes := func(text string) string { return strings.ReplaceAll(text, "/", `\/`) }
	simple, inGo := backslashes.Replace(value), strconv.Quote(value)
	json := controls.Replace(simple)
	ascii := withCodes(json, `\u%04x`, "", true)
	return []string{
		slashes(value), simple, slashes(simple), json, slashes(json), ascii, slashes(ascii), inGo[1 : len(inGo)-1],
		withCodes(json, `\u%04x`, "<>&", false),                                    // Go
		withCodes(json, `\u%04x`, "<>&='", false),                                  // Gson
		withCodes(strings.ReplaceAll(json, `\"`, `"`), `\u%04X`, "<>&+'`\"", true), // .NET
	}
}

// withCodes writes the special characters of a text as their codes in UTF-16. With onlyASCII, all characters outside of ASCII are special too.
func withCodes(text, format, special string, onlyASCII bool) string {
	var b strings.Builder
	for _, r := range text {
		if r >= ' ' && (r <= '~' || !onlyASCII) && !strings.ContainsRune(special, r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, format, unit)
		}
	}
	return b.String()
}

func inHTML(value string) []string {
	numeric := html.EscapeString(value)
	named := strings.ReplaceAll(numeric, "&#34;", "&quot;")
	return []string{numeric, named, strings.ReplaceAll(named, "&#39;", "&#x27;")}
}

// longestWord returns the longest run of letters and digits of ASCII in a value.
func longestWord(value string) (longest string) {
	for word := range strings.FieldsFuncSeq(value, func(r rune) bool { return !isWord(r) }) {
		if len(word) > len(longest) {
			longest = word
		}
	}
	return longest
}

func isWord(r rune) bool { return '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' }
