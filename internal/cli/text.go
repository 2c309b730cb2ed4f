package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/width"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
)

// QuoteUnprintable quotes a value that has unprintable characters. Ids and values come from users and other systems, and must not break a line of
// the output, move the cursor of a terminal or change the direction of its text.
func QuoteUnprintable(text string) string {
	if wording.Printable(text) {
		return text
	}
	return strconv.Quote(text)
}

// Flatten puts a message of another program, such as an error, on one line and escapes its unprintable characters.
func Flatten(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if wording.Printable(text) {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// FailureCause is Flatten without the URL of the call. A table names the function already, and has more room for the cause this way.
func FailureCause(text string) string { return failedcall.WithoutURL(Flatten(text)) }

// DisplayWidth returns how many columns of a terminal a text takes.
func DisplayWidth(text string) int {
	n := 0
	for _, r := range text {
		n += runeWidth(r)
	}
	return n
}

func runeWidth(r rune) int {
	if unicode.In(r, unicode.Mn, unicode.Me) {
		return 0 // an accent on the character before it
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// Truncate shortens a text to a number of columns, and marks the cut with an ellipsis.
func Truncate(text string, limit int) string {
	if DisplayWidth(text) <= limit {
		return text
	}
	used := 0
	for i, r := range text {
		used += runeWidth(r)
		if used >= limit {
			return text[:i] + "…"
		}
	}
	return text
}

// Age formats a duration in a single unit: 45s, 12m, 3h, 5d.
func Age(since time.Duration) string {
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

// Count formats a number with a noun in the singular or plural: 1 record, 2 addresses.
func Count(n int, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "s"):
		return fmt.Sprintf("%d %ses", n, noun)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// BlankIfZero formats a number for a table. A zero is left blank, so that the other numbers stand out.
func BlankIfZero[T int | int64](n T) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(int64(n), 10)
}

// timeLayout is the layout of times that can be pasted into --at and --to. There the time of a call means the state before that call.
const timeLayout = "2006-01-02T15:04:05.000"

// LocalTime formats a time in the local zone, so that a TimeFlag accepts it.
func LocalTime(t time.Time) string { return t.Local().Format(timeLayout) }

// NewJSONEncoder returns an encoder that escapes invisible characters, but not HTML.
func NewJSONEncoder(out io.Writer) *json.Encoder {
	encoder := json.NewEncoder(wording.VisibleWriter(out))
	encoder.SetEscapeHTML(false)
	return encoder
}

// PrintJSON writes the JSON document of a command.
func PrintJSON(out io.Writer, document any) error {
	encoder := NewJSONEncoder(out)
	encoder.SetIndent("", "  ")
	return encoder.Encode(document)
}
