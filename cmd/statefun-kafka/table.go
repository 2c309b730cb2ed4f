package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// table is a list in columns. On a terminal the last column, which has the longest texts, is cut to fit; the others have what
// the next command needs, so they are complete but for texts that nobody copies.
type table struct {
	titles []string
	rows   [][]string
}

const (
	columnGap = "  "
	// alignedCells is how far a column moves the next one on a terminal. A longer text moves only its own row.
	alignedCells = 44
	// alignedInFiles is the same where the output is no terminal.
	alignedInFiles = 200
	// longestCell is how many bytes of a text a column shows that is not the last: an id may be as large as a record.
	longestCell = 4000
	// lastCells is what a last column gets at least, even if the row is then too long.
	lastCells = 16
	// defaultColumns is for a terminal whose width is not known.
	defaultColumns = 80
)

func newTable(titles ...string) *table { return &table{titles: titles} }

func (t *table) add(row ...string) {
	for i, cell := range row[:len(row)-1] {
		if len(cell) > longestCell {
			// What is behind it keeps a shell from taking the part for the whole.
			row[i] = wording.Cut(cell, alignedInFiles) + fmt.Sprintf("(%d bytes, whole in --output json)", len(cell))
		}
	}
	t.rows = append(t.rows, row)
}

func (t *table) print(to io.Writer) error { return t.printWidth(to, terminalColumns(to)) }

// printWidth writes the table for a terminal of so many columns; 0 is no terminal, where nothing is cut. A column that has no text
// in any row is left out.
func (t *table) printWidth(to io.Writer, columns int) error {
	w := bufio.NewWriter(to)
	widths := t.widths(columns)
	for _, row := range append([][]string{t.titles}, t.rows...) {
		line, used := "", 0
		for i, cell := range row {
			if widths[i] == 0 {
				continue
			}
			if i == len(row)-1 && columns > 0 {
				cell = cut(cell, max(columns-used, lastCells))
			}
			pad := strings.Repeat(" ", max(widths[i]-cells(cell), 0)) + columnGap
			line += cell + pad
			used += cells(cell) + len(pad)
		}
		if _, err := w.WriteString(strings.TrimRight(line, " ") + "\n"); err != nil {
			return err
		}
	}
	return w.Flush()
}

// widths are the widths of the columns, 0 for one that is left out.
func (t *table) widths(columns int) []int {
	widths := make([]int, len(t.titles))
	most := alignedInFiles
	if columns > 0 {
		most = alignedCells
	}
	for i, title := range t.titles {
		for _, row := range t.rows {
			widths[i] = max(widths[i], min(cells(row[i]), most))
		}
		if widths[i] > 0 {
			widths[i] = max(widths[i], cells(title))
		}
	}
	return widths
}
