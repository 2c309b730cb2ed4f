package console

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"html/template"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// functions are what templates may call beside Go's own.
var functions = template.FuncMap{
	// times and numbers
	"ago": ago, "until": until, "iso": iso, "clock": clock,
	"duration": func(seconds float64) string { return duration(time.Duration(seconds * float64(time.Second))) },
	"number":   number, "one": one, "runCount": runCount, "bytes": size, "ranges": adminapi.Ranges,
	// texts and values
	"id": shownID, "cut": cut, "brief": brief, "short": short, "origin": origin, "stateOfRow": stateOfRow, "mayHaveReason": mayHaveReason, "isNumber": isNumber,
	"value": shownValue,
	// parts of pages, and ways to others
	"part": part, "once": once, "fields": fields, "nav": nav, "troubleLink": troubleLink, "mapPath": mapPath,
	"countEnded":  func(held int) bool { return held >= control.MostHeldCounted },
	"addressPath": addressPath, "functionPath": functionPath, "operationPath": operationPath, "senderPath": senderPath, "servicePath": servicePath,
}

// part gives a part of a page more than one thing.
func part(pairs ...any) map[string]any {
	m := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		m[pairs[i].(string)] = pairs[i+1]
	}
	return m
}

// fields are what a form sends beside what people fill in, as a query. Browsers change line ends and control characters in fields, and any
// of them may be in the id of an address.
func fields(pairs ...any) string {
	all := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != nil {
			all.Set(pairs[i].(string), fmt.Sprint(pairs[i+1]))
		}
	}
	return all.Encode()
}

// lossy reports whether a form would change a text: browsers send all line ends alike, and have no zero character.
func lossy(text string) bool { return strings.ContainsAny(text, "\r\x00") }

// etags of the files that pages load. A new version of the program has new ones.
var etags = map[string]string{}

func init() {
	list, err := files.ReadDir("static")
	if err != nil {
		panic(err) // they are part of the program
	}
	for _, f := range list {
		text, err := files.ReadFile("static/" + f.Name())
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(text)
		etags["/static/"+f.Name()] = `"` + hex.EncodeToString(sum[:8]) + `"`
	}
}

func etag(path string) string { return etags[path] }

func iso(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// ago is how long something has gone on.
func ago(t time.Time) string { return duration(time.Since(t)) }

// until is how long something is still to come.
func until(t time.Time) string {
	if now := time.Now(); t.After(now.AddDate(100, 0, 0)) { // a Duration ends at 292 years
		return "in " + number(t.Year()-now.Year()) + " years"
	}
	if left := time.Until(t); left > 0 {
		left += time.Second - 1
		return "in " + duration(left.Round(unitOf(left))) // Three days less a minute are not two days.
	}
	return "now"
}

// unitOf is the unit in which duration writes a time.
func unitOf(d time.Duration) time.Duration {
	switch {
	case d < 2*time.Minute:
		return 1
	case d < 2*time.Hour:
		return time.Minute
	case d < 48*time.Hour:
		return time.Hour
	}
	return 24 * time.Hour
}

func duration(d time.Duration) string {
	switch {
	case d < time.Second:
		return "0 s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}

// number writes 1234567 as 1,234,567.
func number(n any) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// one is "1 message" or "2 messages".
func one(n any, singular, plural string) string {
	if fmt.Sprint(n) == "1" {
		return "1 " + singular
	}
	return number(n) + " " + plural
}

// runCount is a number of runs, of which only a part may have been counted.
func runCount(n int, isPartial bool) string {
	switch {
	case !isPartial:
		return number(n)
	case n == 0:
		return "unknown"
	}
	return "at least " + number(n)
}

// size is a number of bytes.
func size(n int) string {
	switch {
	case n < 10_000:
		return one(n, "byte", "bytes")
	case n < 10_000_000:
		return strconv.Itoa(n/1000) + " kB"
	}
	return strconv.Itoa(n/1_000_000) + " MB"
}

// longest is how much of a text a row of a table shows. The rest is on the page of the value.
const longest = 2000

func cut(text string) string { return wording.Cut(wording.KeepPlace(text, longest), longest) }

// brief is a text in a list whose rows lead to the whole one.
func brief(text string) string { return wording.Cut(wording.KeepPlace(text, longestID), longestID) }

// longestID is how much of an id a page shows where it is one of many things. The whole one is on the page of the address.
const longestID = 200

// shownID is an id as people read it: never empty, with signs for control characters, on one line.
func shownID(id string) string {
	if id == "" {
		return "(empty)"
	}
	letters := []rune(id)
	if len(letters) > longestID {
		letters = append(letters[:longestID], '…')
	}
	text := string(letters)
	first, end := len(text)-len(strings.TrimLeft(text, " ")), len([]rune(strings.TrimRight(text, " ")))
	for i, r := range letters {
		switch {
		case r == ' ' && (i < first || i >= end): // A browser drops blanks at the ends.
			letters[i] = '␣'
		case r < ' ':
			letters[i] = '␀' + r
		case r == 0x7f:
			letters[i] = '␡'
		}
	}
	return string(letters)
}

// isNumber tells the number of a workflow's version from the name of a function.
func isNumber(version string) bool {
	_, err := strconv.ParseInt(version, 10, 64)
	return err == nil
}

// short is a name that fits into a drawing: what tells two functions apart is mostly at the end.
func short(name string) string {
	const most = 24
	letters := []rune(name)
	if len(letters) <= most {
		return name
	}
	return "…" + string(letters[len(letters)-most+1:])
}

// shownValue is a value as people read it. In base64 it is said so.
func shownValue(v control.Value) string {
	switch {
	case v.Text != "" || v.Size == 0:
		return v.Text
	case v.Bytes == nil:
		return ""
	}
	return "base64:" + base64.StdEncoding.EncodeToString(v.Bytes)
}

func origin(o *control.Origin) string {
	return fmt.Sprintf("%s, partition %d, offset %d", o.Topic, o.Partition, o.Offset)
}
