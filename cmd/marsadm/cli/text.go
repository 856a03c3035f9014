package cli

import (
	"slices"
	"strings"
	"unicode/utf8"

	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/wording"
)

// Functions for texts.
var (
	printable = status.Printable
	size      = wording.SizeText
	span      = wording.SpanText
	ageText   = wording.AgeText
	countOf   = wording.Count
	manyNames = wording.Names
)

// rate returns a number of bytes a second as text, "-" for 0.
func rate(n int64) string {
	if n == 0 {
		return "-"
	}
	return size(n) + "/s"
}

// cell is a cell of a table.
type cell struct{ text, colour string }

// table aligns columns. A heading that begins with > makes a column of numbers.
type table struct {
	page     *page
	head     []string
	rows     [][]cell
	optional []int          // columns to leave out if the table is too wide, in this order
	notes    map[int]string // by the index of the row below which they stand
}

func (t *table) add(row ...cell) {
	for i := range row {
		row[i].text = printable(row[i].text)
	}
	t.rows = append(t.rows, row)
}

// note adds an indented text below the last row.
func (t *table) note(text string) {
	if t.notes == nil {
		t.notes = make(map[int]string)
	}
	t.notes[len(t.rows)-1] = printable(text)
}

// widths returns the width of each column, and of the whole table.
func (t *table) widths() (width []int, all int) {
	width = make([]int, len(t.head))
	for i, h := range t.head {
		width[i] = len(strings.TrimPrefix(h, ">"))
		for _, row := range t.rows {
			width[i] = max(width[i], utf8.RuneCountInString(row[i].text))
		}
		all += width[i] + 2
	}
	return width, all - 2
}

// fit removes optional columns until the table fits the page.
func (t *table) fit() {
	left := slices.Clone(t.optional)
	for _, all := t.widths(); all > t.page.columns() && len(left) > 0; _, all = t.widths() {
		drop := left[0]
		left = left[1:]
		for i := range left {
			if left[i] > drop {
				left[i]--
			}
		}
		t.head = slices.Delete(slices.Clone(t.head), drop, drop+1)
		for i := range t.rows {
			t.rows[i] = slices.Delete(t.rows[i], drop, drop+1)
		}
	}
}

func (t *table) write() {
	t.fit()
	width, _ := t.widths()
	line := func(text func(i int) (plain, painted string)) {
		var b strings.Builder
		space := 0 // to write before the next text
		for i, h := range t.head {
			plain, painted := text(i)
			gap := width[i] - utf8.RuneCountInString(plain)
			if strings.HasPrefix(h, ">") {
				space += gap
				gap = 0
			}
			if plain != "" {
				b.WriteString(strings.Repeat(" ", space) + painted)
				space = 0
			}
			space += gap + 2
		}
		t.page.b.WriteString(b.String() + "\n")
	}
	line(func(i int) (string, string) {
		h := strings.TrimPrefix(t.head[i], ">")
		return h, t.page.paint(bold, h)
	})
	for n, row := range t.rows {
		line(func(i int) (string, string) { return row[i].text, t.page.paint(row[i].colour, row[i].text) })
		if note := t.notes[n]; note != "" {
			t.page.b.WriteString(wording.Wrap("  ", note, "    ", t.page.columns()))
		}
	}
}

// controls matches characters in the values of links that would control a terminal.
var controls = input.Pattern(`[\x00-\x08\x0b-\x1f\x7f-\x{9f}\x{202a}-\x{202e}\x{2066}-\x{2069}]`)

// escapes matches the colour codes in a text.
var escapes = input.Pattern("\x1b\\[[0-9;]*m")

// widest returns the width of the longest line.
func widest(lines []string) (n int) {
	for _, l := range lines {
		n = max(n, utf8.RuneCountInString(escapes().ReplaceAllString(l, "")))
	}
	return n
}
