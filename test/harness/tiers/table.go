// Package tiers reads test/slow.txt, the table that says which tiers run each test.
package tiers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// File is the path of the table in a checkout.
const File = "test/slow.txt"

// A Table is the content of File.
type Table struct {
	Lines []Line
	// SlowPython has the beginnings of the ids of the Python tests that make test leaves out.
	SlowPython []string
}

// A Line gives the tiers of a package, of the packages below a folder, or of some tests of a package.
type Line struct {
	Number int
	Tiers  []string
	Folder string // from the top of the checkout, which is "."
	Below  bool   // the line also holds for the folders below Folder
	Test   string // a regular expression for the test and for each level of its subtests, or empty
}

// Read reads the table of the checkout at root.
func Read(root string) (Table, error) {
	text, err := os.ReadFile(filepath.Join(root, File))
	if err != nil {
		return Table{}, fmt.Errorf("read the tiers of the tests: %w", err)
	}
	return Parse(string(text))
}

// Parse reads the text of a table.
func Parse(text string) (Table, error) {
	var table Table
	var section []string
	for i, content := range strings.Split(text, "\n") {
		words := strings.Fields(content)
		switch {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case strings.HasPrefix(words[0], "["):
			section = strings.Fields(strings.Trim(strings.Join(words, " "), "[]"))
		case len(words) == 1 && strings.HasPrefix(words[0], "python/") && slices.Equal(section, []string{"sdks"}):
			table.SlowPython = append(table.SlowPython, strings.TrimPrefix(words[0], "python/"))
		case len(words) <= 2 && strings.HasPrefix(words[0], "./") && len(section) > 0:
			folder, below := strings.CutSuffix(words[0], "/...")
			test := strings.Join(words[1:], "")
			table.Lines = append(table.Lines, Line{i + 1, section, strings.TrimPrefix(folder, "./"), below, test})
		default:
			return Table{}, fmt.Errorf("%s:%d: cannot read %q: want ./FOLDER and at most one test below [TIERS], or python/FILE below [sdks]", File, i+1, content)
		}
	}
	return table, nil
}

// Covers says whether the line is about the package in a folder, or about tests of that package.
func (l Line) Covers(folder string) bool {
	return folder == l.Folder || l.Below && (l.Folder == "." || strings.HasPrefix(folder, l.Folder+"/"))
}

// OfPackage returns the tiers that run the tests of a package, unless a test has its own line.
func (t Table) OfPackage(folder string) []string {
	var closest Line
	for _, l := range t.Lines {
		closer := len(l.Folder) > len(closest.Folder) || l.Folder == closest.Folder && !l.Below
		if l.Test == "" && l.Covers(folder) && closer {
			closest = l
		}
	}
	return closest.Tiers
}

// OfTests returns the lines that name tests of a package.
func (t Table) OfTests(folder string) []Line {
	return slices.DeleteFunc(slices.Clone(t.Lines), func(l Line) bool { return l.Test == "" || !l.Covers(folder) })
}

// PythonArguments returns an option of pytest once for each entry of SlowPython. With --deselect,
// pytest runs the quick tests. With --select, which conftest.py adds, it runs all the others.
func (t Table) PythonArguments(option string) (arguments []string) {
	for _, beginning := range t.SlowPython {
		arguments = append(arguments, option+"="+beginning)
	}
	return arguments
}
