package cron

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var quotedFields = regexp.MustCompile(`"([^" ]+( [^" ]+){4})"`)

// hasExample reports whether an error quotes a valid expression.
func hasExample(err error) bool {
	return slices.ContainsFunc(quotedFields.FindAllStringSubmatch(err.Error(), -1), func(match []string) bool {
		_, err := Parse(match[1], "")
		return err == nil
	})
}

func TestAWrongExpressionIsExplainedWithAnExample(t *testing.T) {
	for expression, want := range map[string]string{
		"":                      "is empty",
		"0 3 * *":               "does not have five fields",
		"0 0 3 * * ?":           "has 6 fields",
		"0 3 ? * mon":           "as in Quartz",
		"0 3 L * *":             `has "L", but L, W and #`,
		"0 3 15W * *":           `has "15W"`,
		"0 3 * * fri#2":         `has "FRI#2"`,
		"@every 5m":             "use @hourly",
		"TZ=UTC 0 3 * * *":      "a key of its own",
		"CRON_TZ=UTC 0 3 * * *": "a key of its own",
		"60 * * * *":            `the minute has "60", but its values are 0 to 59`,
		"0 24 * * *":            `the hour has "24"`,
		"0 0 0 * *":             `the day of the month has "0"`,
		"0 0 * * monday":        "0 to 7, or sun to sat",
		"0 22-2 * * *":          "must be two ranges, 22-23,0-2",
		"0 22-4/3 * * *":        "must be a list of its values",
		"*/90 * * * *":          "step is not a number from 1 to 60",
		"*/0 * * * *":           "step is not a number",
		"0, * * * *":            `the minute has ""`,
		"0 0 31 apr,jun *":      "never fires",
	} {
		if _, err := Parse(expression, ""); err == nil || !strings.Contains(err.Error(), want) || !hasExample(err) {
			t.Errorf("%q: got %v, want %q and an example", expression, err, want)
		}
	}
}

func TestZones(t *testing.T) {
	for _, name := range Zones() {
		if _, err := LoadZone(name); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{"Local", "localtime", "europe/berlin", "+01:00", "CEST", "../UTC", "Europe", "./localtime", "./UTC", "right/UTC", "Europe//Berlin"} {
		if _, err := Parse("@daily", name); err == nil {
			t.Errorf("%q is taken for a zone", name)
		}
	}
}

func TestARandomExpressionFiresOrIsRefusedWithAnExample(t *testing.T) {
	random := rand.New(rand.NewPCG(46, 2))
	pieces := strings.Fields("* * * * * * * 0 1 2 2 7 12 29 31 59 60 99999999999999999999 - / , */ 1- 2, sun feb L # ? @ + é \xff")
	from, accepted := time.Unix(1_800_000_000, 0), 0
	for range 30_000 {
		texts := make([]string, 5)
		for i := range texts {
			for range 1 + random.IntN(5)/3*random.IntN(3) {
				texts[i] += pieces[random.IntN(len(pieces))]
			}
		}
		expression := strings.Join(texts, " ")
		times, err := parseExpression(expression)
		if err != nil {
			if !strings.Contains(err.Error(), ` *`) {
				t.Fatalf("%q: no example in %v", expression, err)
			}
			continue
		}
		accepted++
		times.zone = time.UTC
		if next := times.Next(from); !next.After(from) || next.After(from.AddDate(8, 0, 0)) {
			t.Fatalf("%q: got %v", expression, next)
		}
	}
	if accepted < 50 {
		t.Errorf("only %d expressions were valid", accepted)
	}
}

func TestAStarThatLeavesOutNoDayIsAStar(t *testing.T) {
	from := time.Date(2025, 6, 3, 12, 0, 0, 0, time.UTC) // a Tuesday
	for _, c := range []struct {
		expression, rule string
		next             int
		either           bool
	}{
		{"0 3 */1 * mon", "0 3 * * mon", 9, false},
		{"0 3 *,5 * mon", "0 3 * * mon", 9, false},
		{"0 3 15 * */1", "0 3 15 * *", 15, false},
		{"0 3 */2 * */01", "0 3 */2 * *", 5, false},
		{"0 3 */2 * MON", "0 3 */2 * MON", 5, true},
		{"0 3 1-31 * mon", "0 3 1-31 * mon", 4, true},
		{"0 3 */1 * *", "0 3 */1 * *", 4, false},
		{"@daily", "@daily", 4, false},
	} {
		times := mustParse(t, c.expression, "")
		if next := times.Next(from); next.Day() != c.next || times.EitherDay() != c.either || times.Rule() != c.rule+" UTC" {
			t.Errorf("%+v: got %v, %v, %q", c, next, times.EitherDay(), times.Rule())
		}
	}
}
