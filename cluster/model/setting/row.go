package setting

import "mars/internal/format/schema"

// Row describes one setting.
type Row struct {
	Key     string // its name in files and tables
	Command string
	Syntax  Syntax
	Scope   Scope
	Links   []Link // the first one has the main value
	Default string // the value in force without a link, or Unset
	Fates   Fates
	// Evidence tells whether the value holds in fact. Each row with a key in cluster.yaml has it.
	Evidence Evidence

	// Parse is Setting.Parse, for code that handles all rows.
	Parse func(words []string) (any, error)
}

// Unset is the Default of a setting that has no value until it is set.
const Unset = "unset"

// Syntax describes the words of a command after the resource.
type Syntax struct {
	Usage    string
	Min, Max int // Max is negative if there is no limit
}

func oneWord(usage string) Syntax { return Syntax{usage, 1, 1} }

// Scope tells what has a value of its own, and which nodes can set it.
type Scope int

// The scopes.
const (
	OfCluster Scope = iota + 1
	OfNode
	OfPath // the command names the link
	OfReplica
	OfResource          // a member sets it
	OfResourceByGuest   // so does a guest
	OfResourceByAnyNode // so does each node
)

// NamesResource reports whether the command begins with a resource.
func (s Scope) NamesResource() bool { return s >= OfReplica }

// Link is a kind of link that stores a setting.
type Link struct {
	Row   *schema.Row
	words wording
}

// Fates tells what each operation that makes a replica or a resource does with a setting.
type Fates struct{ Move, Replacement, Clone, Restore Fate }

// Fate is what an operation does with a setting.
type Fate int

// The fates.
const (
	Stays             Fate = iota + 1 // the operation does not replace what has the setting
	Copied                            // the operation copies the links
	CopiedToSecondary                 // Copied, but Named if the new replica is the primary
	Passed                            // it follows by a step of its own, because the links alone are not enough
	Named                             // it does not follow, and the operation says so
	Renewed                           // the operation chooses a new value
)

// Copies reports whether the operation can copy the links.
func (f Fate) Copies() bool { return f == Copied || f == CopiedToSecondary }

// String returns the fate in the words of the manual.
func (f Fate) String() string {
	return [...]string{Stays: "stays", Copied: "follows", CopiedToSecondary: "follows to a secondary", Passed: "follows",
		Named: "no", Renewed: "new"}[f]
}

// Setting is a row with the type of its parser.
type Setting[T any] struct {
	Row *Row
	// Parse needs as many words as Row.Syntax demands. Its errors are usage errors.
	Parse func(words []string) (T, error)
}

// Text is the parsed value of a setting that needs nothing but a link.
type Text struct {
	Stored    string // empty: the link is deleted
	Key, Peer string // for the path of the link
}

// Path returns the path of the main link.
func (r *Row) Path(at schema.Names) string { return r.Links[0].Row.Path(at) }

var rows []*Row

// Rows returns all rows. The caller must not change them.
func Rows() []*Row { return rows }

func add[T any](parse func([]string) (T, error), r Row) Setting[T] {
	r.Parse = func(words []string) (any, error) { return parse(words) }
	rows = append(rows, &r)
	return Setting[T]{&r, parse}
}

// find returns the setting that links of a kind store; nil if there is none.
func find(kind *schema.Row) (*Row, Link) {
	for _, r := range rows {
		for _, l := range r.Links {
			if l.Row == kind {
				return r, l
			}
		}
	}
	return nil, Link{}
}
