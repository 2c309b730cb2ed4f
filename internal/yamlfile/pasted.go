package yamlfile

import (
	"bytes"
	"regexp"
	"strings"
)

// Module files come out of web pages, chats and documents with characters that YAML takes for text. What can mean one thing only is
// read as that, line for line, so that positions stay right.

// oddSpaces are the spaces of other programs that look like one, and characters without a width.
const oddSpaces = "\u00a0\u1680\u2000-\u200b\u202f\u205f\u2060\u3000\ufeff"

var (
	odd = regexp.MustCompile("[" + oddSpaces + "]")
	// fence is the line before and after code in Markdown. No line of a module begins so: YAML reserves the character.
	fence = regexp.MustCompile("^```[A-Za-z]*[ \t]*$")
	// indentation ends before the first other character of a line; a dash begins the element of a list.
	indentation = regexp.MustCompile("^[ " + oddSpaces + "]*(?:-[ " + oddSpaces + "]+)*")
	afterKey    = regexp.MustCompile("^([ -]*[A-Za-z0-9_.\"'/-]+:)([ " + oddSpaces + "]+)")
	atEnd       = regexp.MustCompile("[ " + oddSpaces + "]+$")
	// inBrackets is what stands around an entry of a list or map in brackets.
	inBrackets = regexp.MustCompile("([,:{\\[])[ " + oddSpaces + "]+")
)

// unpasted gives the text as it was before it was pasted.
func unpasted(text []byte) []byte {
	if !odd.Match(text) && !bytes.Contains(text, []byte("```")) {
		return text
	}
	out := make([]byte, 0, len(text))
	for line := range bytes.Lines(text) {
		content, ended := bytes.CutSuffix(line, []byte("\n"))
		switch {
		case fence.Match(content):
			content = nil
		case odd.Match(content):
			content = []byte(plainSpaces(string(content)))
		}
		out = append(out, content...)
		if ended {
			out = append(out, '\n')
		}
	}
	return out
}

// plainSpaces writes ordinary spaces where a line can have nothing else. Between the words of a value they stay as they are.
func plainSpaces(line string) string {
	line = indentation.ReplaceAllStringFunc(line, ordinary)
	line = atEnd.ReplaceAllString(line, "")
	line = afterKey.ReplaceAllStringFunc(line, ordinary)
	if !strings.ContainsAny(line, `"'`) { // else it may be inside of quotes
		line = inBrackets.ReplaceAllStringFunc(line, ordinary)
	}
	return line
}

// ordinary replaces each odd space by a space, and leaves out those without a width.
func ordinary(text string) string {
	return odd.ReplaceAllStringFunc(text, func(c string) string {
		if strings.Contains("\u200b\u2060\ufeff", c) {
			return ""
		}
		return " "
	})
}

// unquotedCron finds an expression that begins with a sign that YAML has a meaning for.
var unquotedCron = regexp.MustCompile(`\bcron:\s+[*@]`)

const quoteCron = `put the expression in quotes, as cron: "*/5 * * * *" or cron: "@daily"`

// pastedHint says what is odd about the line that the parser stops at; "" when there is nothing.
func pastedHint(text []byte, line int) string {
	at := 0
	for one := range bytes.Lines(text) {
		at++
		if at < line {
			continue
		}
		switch {
		case unquotedCron.Match(one):
			return quoteCron
		case odd.Match(one):
			return "the line has a no-break space, as text from web pages has: write an ordinary one"
		case bytes.HasPrefix(bytes.TrimLeft(one, " "), []byte("\t")):
			return "indent with spaces: YAML allows no tabs there"
		case bytes.ContainsAny(one, "“”„‘’"):
			return `the line has typographic quotes: write "`
		case bytes.Contains(one, []byte("```")), bytes.HasPrefix(bytes.TrimSpace(one), []byte("~~~")):
			return "the line is a fence of Markdown: remove it"
		}
		return ""
	}
	return ""
}
