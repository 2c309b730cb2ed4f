package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

const timesVariable = "STATEFUN_TEST_TIMES"

// timed is the command with which go test runs the tests of a package. It appends their times to
// the file that timesVariable names.
const timed = `bash -c 'TIMEFORMAT="%R %U %S $PWD"; { time "$0" "$@" 2>&3 3>&-; } 3>&2 2>>"$` + timesVariable + `"'`

// A tierTime is how long a tier, or a package in it, has taken. The CPU time includes that of all
// programs that the tests have started and waited for.
type tierTime struct {
	name      string
	wall, cpu time.Duration
}

func (t tierTime) String() string {
	return fmt.Sprintf("%7.1f %7.1f  %s", t.wall.Seconds(), t.cpu.Seconds(), t.name)
}

const timesHeading = " wall s   CPU s"

// printPackages prints the times that timed has written, the most expensive package first.
func printPackages(out io.Writer, root string, written io.Reader, whole tierTime) error {
	text, err := io.ReadAll(written)
	if err != nil {
		return fmt.Errorf("read the times of packages: %w", err)
	}
	var packages []tierTime
	rest := whole.cpu
	for line := range strings.Lines(string(text)) {
		p, ok := parseTimes(strings.TrimSuffix(line, "\n"), root)
		if !ok {
			fmt.Fprint(out, line) // the shell says so if a signal has ended a test
			continue
		}
		packages, rest = append(packages, p), rest-p.cpu
	}
	slices.SortStableFunc(packages, func(a, b tierTime) int { return cmp.Compare(b.cpu, a.cpu) })
	fmt.Fprintf(out, "\n%s\n", timesHeading)
	for _, p := range packages {
		fmt.Fprintln(out, p)
	}
	fmt.Fprintf(out, "%15.1f  the rest: compiling, linking, and packages that Go may cache\n", rest.Seconds())
	whole.name = "the tier " + whole.name
	fmt.Fprintf(out, "%s\n\n", whole)
	return nil
}

func parseTimes(line, root string) (_ tierTime, ok bool) {
	words := strings.SplitN(line, " ", 4)
	if len(words) < 4 {
		return tierTime{}, false
	}
	var times [3]time.Duration
	for i := range times {
		var err error
		// The shell writes the decimal point of the user's language.
		if times[i], err = time.ParseDuration(strings.Replace(words[i], ",", ".", 1) + "s"); err != nil {
			return tierTime{}, false
		}
	}
	return tierTime{name: strings.TrimPrefix(words[3], root+"/"), wall: times[0], cpu: times[1] + times[2]}, true
}
