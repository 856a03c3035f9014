package web

import "mars/cluster/status"

// table is a list with columns. On a phone each row is a card.
type table struct {
	Title string
	Head  []string
	Rows  []row
	Note  string // below the rows
}

// row is a row of a table. Its name is the first column.
type row struct {
	ID    string // only set for a row that is updated on its own
	Name  string
	Link  string // the resource to which the name leads, not changed to be printable; empty: none
	Badge badge  // empty: no sign
	Tag   string // a word beside the name
	Words string // further ones for the filter
	Cells []cell
}

// cell is a cell after the name of a row.
type cell struct {
	Label string // the heading of its column
	Text  string
	Note  string // follows the text in small letters
	Hint  string // shown while the pointer rests on the cell
	Badge badge
}

func newTable(title string, head ...string) *table { return &table{Title: title, Head: head} }

// add adds a row with a cell for each column after the first. It makes all texts printable.
func (t *table) add(r row, cells ...cell) {
	r.Name = status.Printable(r.Name)
	for i, c := range cells {
		r.Cells = append(r.Cells, cell{t.Head[i+1], status.Printable(c.Text), status.Printable(c.Note), status.Printable(c.Hint), c.Badge})
	}
	t.Rows = append(t.Rows, r)
}

// openRows is the number of rows that page.css shows until the reader asks for all.
const openRows = 12

// Long reports whether some rows are folded up.
func (t *table) Long() bool { return len(t.Rows) > openRows }

// rowOf begins a row that leads to the page of a resource.
func rowOf(resource string, m badge) row { return row{Name: resource, Link: resource, Badge: m} }

func plain(text string) cell { return cell{Text: text} }
