package cron

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Parse reads an expression for a zone such as Europe/Berlin. An empty zone is UTC. Each error has an example of what is right.
func Parse(expression, zone string) (*Times, error) {
	t, err := parseExpression(expression)
	if err != nil {
		return nil, err
	}
	t.zone, err = LoadZone(zone)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// A field is one of the five places of an expression.
type field struct {
	name      string
	low, high int
	words     []string // for the values from low on
	example   string
}

// sunday is the second number of that day, besides 0.
const sunday = 7

var fields = [5]field{
	{"minute", 0, 59, nil, `"0,30 * * * *" or "*/15 * * * *"`},
	{"hour", 0, 23, nil, `"0 0 * * *" for midnight, or "0 9-17 * * *"`},
	{"day of the month", 1, 31, nil, `"0 3 1,15 * *"`},
	{"month", 1, 12, strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec"), `"0 3 1 jan,jul *"`},
	{"day of the week", 0, sunday, strings.Fields("sun mon tue wed thu fri sat"), `"0 3 * * mon-fri"; 0 and 7 are Sunday`},
}

var shorthands = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
	"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

const fiveFields = `write minute, hour, day of the month, month and day of the week, as "30 2 * * mon-fri"`

func parseExpression(expression string) (*Times, error) {
	texts, err := split(expression)
	if err != nil {
		return nil, err
	}
	t := &Times{expression: expression}
	for i, into := range []*set{&t.minutes, &t.hours, &t.days, &t.months, &t.weekdays} {
		*into, err = fields[i].parse(texts[i])
		if err != nil {
			return nil, err
		}
	}
	t.weekdays |= t.weekdays >> sunday
	if texts[2] != "*" && texts[4] != "*" {
		t.combineDays(texts)
	}
	if !t.hasSomeDate() {
		return nil, fmt.Errorf(`%q never fires, because none of its months has such a day: write a date that exists, as "0 3 28 feb *"`, expression)
	}
	return t, nil
}

// combineDays decides what an expression means that has both kinds of days. A field that begins with * and leaves out no day, such as */1, is
// the same as *: the cron of Linux and that of Kubernetes agree on that. Both take 1-31 for a restriction.
func (t *Times) combineDays(texts []string) {
	switch {
	case texts[2][0] == '*' && t.days == everyDay:
		texts[2] = "*"
	case texts[4][0] == '*' && t.weekdays == everyWeekday:
		texts[4] = "*"
	default:
		t.eitherDay = true
		return
	}
	t.expression = strings.Join(texts, " ")
}

// split returns the five fields in lower case, and explains the forms of other programs.
func split(expression string) ([]string, error) {
	texts := strings.Fields(strings.ToLower(expression))
	if len(texts) == 0 {
		return nil, errors.New("the expression is empty: " + fiveFields)
	}
	switch first := texts[0]; {
	case len(texts) == 1 && shorthands[first] != "":
		return strings.Fields(shorthands[first]), nil
	case strings.HasPrefix(first, "@"):
		return nil, fmt.Errorf(`%q is unknown: use @hourly, @daily, @weekly, @monthly, @yearly, or five fields, as "*/5 * * * *" for every five minutes`, expression)
	case strings.HasPrefix(first, "tz="), strings.HasPrefix(first, "cron_tz="):
		return nil, fmt.Errorf(`%q has a time zone, which has a key of its own: write cron: "30 2 * * *" and zone: Europe/Berlin`, expression)
	case len(texts) == 6 || len(texts) == 7:
		return nil, fmt.Errorf("%q has %d fields, but there is none for seconds, years or commands: %s", expression, len(texts), fiveFields)
	case len(texts) != 5:
		return nil, fmt.Errorf("%q does not have five fields with spaces between them: %s", expression, fiveFields)
	}
	return texts, nil
}

// hasSomeDate reports whether a leap year has a date of the expression. Every date falls on each day of the week in some year.
func (t *Times) hasSomeDate() bool {
	firstDay, _ := t.days.first(1)
	for month := time.January; month <= time.December; month++ {
		if t.months.has(int(month)) && time.Date(2000, month, firstDay, 0, 0, 0, 0, time.UTC).Month() == month {
			return true
		}
	}
	return t.eitherDay
}

// quartz finds the last day, the nearest working day and the n-th day of the week, as Quartz writes them.
var quartz = regexp.MustCompile(`^(l(-\d+)?|lw|\d+[lw]|\w+#\d+)$`)

func (f *field) parse(text string) (set, error) {
	var values set
	for part := range strings.SplitSeq(text, ",") {
		switch {
		case part == "?":
			return 0, fmt.Errorf(`the %s is "?", as in Quartz: write * for every value, as "0 3 * * mon"`, f.name)
		case quartz.MatchString(part):
			return 0, fmt.Errorf(`the %s has %q, but L, W and # of Quartz are not supported: `+
				`fire on each day that may be meant, as "0 3 28-31 * *", and let the function check the date`, f.name, strings.ToUpper(part))
		}
		more, err := f.parsePart(part)
		if err != nil {
			return 0, fmt.Errorf("the %s has %q, %w: a correct example is %s", f.name, part, err, f.example)
		}
		values |= more
	}
	return values, nil
}

// parsePart reads *, a value or a range, each with or without a step. A value with a step is a range up to the field's end, which is Saturday
// for the days of the week: mon/2 has no Sunday.
func (f *field) parsePart(part string) (values set, err error) {
	span, stepText, hasStep := strings.Cut(part, "/")
	from, to, err := f.parseSpan(span, hasStep)
	if err != nil {
		return 0, err
	}
	step, longest := 1, f.high-f.low+1
	if hasStep {
		step, err = strconv.Atoi(stepText)
	}
	if err != nil || step < 1 || step > longest {
		return 0, fmt.Errorf("whose step is not a number from 1 to %d", longest)
	}
	for value := from; value <= to; value += step {
		values |= 1 << value
	}
	return values, nil
}

func (f *field) parseSpan(span string, hasStep bool) (from, to int, err error) {
	if span == "*" {
		return f.low, f.high, nil
	}
	first, last, isRange := strings.Cut(span, "-")
	from, err = f.parseValue(first)
	switch {
	case err != nil:
		return 0, 0, err
	case !isRange && hasStep && f.high == sunday:
		return from, max(from, sunday-1), nil
	case !isRange && hasStep:
		return from, f.high, nil
	case !isRange:
		return from, from, nil
	}
	to, err = f.parseValue(last)
	if f.high == sunday && to == 0 && from > 0 { // fri-sun
		to = sunday
	}
	switch {
	case err != nil || from <= to:
		return from, to, err
	case hasStep: // two ranges with this step would have other values
		return 0, 0, errors.New("which runs backwards and must be a list of its values, with commas")
	}
	return 0, 0, fmt.Errorf("which runs backwards and must be two ranges, %d-%d,%d-%d", from, f.high, f.low, to)
}

func (f *field) parseValue(text string) (int, error) {
	if i := slices.Index(f.words, text); i >= 0 {
		return f.low + i, nil
	}
	value, err := strconv.ParseUint(text, 10, 8)
	if err == nil && f.low <= int(value) && int(value) <= f.high {
		return int(value), nil
	}
	if f.words != nil {
		return 0, fmt.Errorf("but its values are %d to %d, or %s to %s", f.low, f.high, f.words[0], f.words[len(f.words)-1])
	}
	return 0, fmt.Errorf("but its values are %d to %d", f.low, f.high)
}
