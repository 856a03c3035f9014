package schema

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// Row describes the links, files or directories whose paths fit one pattern.
type Row struct {
	// Pattern is the path, in which words in capitals stand for names. The pattern of a directory ends with a slash.
	Pattern string
	Format  *Format
	Writer  Writer
	Traits  Traits
	Meaning string

	texts []string // the text before, between and after the words
	words []string
	leaf  string // the text with which the last component begins
}

// Writer tells which programs write a link.
type Writer struct {
	Daemon   bool   // marsd keeps it up to date: that of H, if the pattern has an H
	Commands string // the commands of marsadm that write it
}

// Traits are the properties of a row, and its rules for merging. The traits of a directory apply to all links in it.
type Traits uint

// Properties of a row.
const (
	Ours    Traits = 1 << iota // the original does not have the link
	Local                      // peers do not exchange it
	Request                    // marsd carries it out and removes it
	Expires                    // cron --autoclean deletes it when H has been out of the cluster for long

	Authored  // a value counts only if H has written it; see package trust
	Orderable // an Authored link that H sets when a member requests it (LinkOrder)

	EndsWithMember // marsd removes this local file or link when the membership has ended
)

// Rules for merging the entry of a peer. Without any, the greater (stamp, value) wins. H is this node.
const (
	MergedFirst Traits = 1 << (8 + iota) // a request that decides about the other entries of the same list
	// tells which node is primary: if its stamp is refused, no member becomes primary without force
	Designates
	KeptWhileNeeded  // the tombstone of a log is refused while H needs the log
	KeepsName        // a missing or preliminary name does not replace a real one
	KeptWhileOpen    // a tombstone is refused while H has the disk open
	KeptWhilePrimary // a tombstone is refused while H logs
	OwnWhileOpen     // while H has the disk open, its value wins against that of a peer
	OwnPosition      // a value from before the start of H does not replace that of H, which may have been restored
	ProvesLog        // a value from before the start of H can prove that H has lost a log
	Membership       // H notes that the link came from a peer, before it is merged
)

// Has reports whether t includes one of the traits.
func (t Traits) Has(traits Traits) bool { return t&traits != 0 }

// Names are what a path has in place of the words of its pattern.
type Names struct {
	Res  value.Resource // R
	Host string         // H or ORIGIN
	Peer string         // P
	Seq  int            // N
	Key  string         // any other word
}

// Log returns the log that N and the host name.
func (n Names) Log() logrecord.Name { return logrecord.Name{Seq: n.Seq, Host: n.Host} }

// get returns the text for a word.
func (n Names) get(word string) string {
	switch word {
	case "R":
		return string(n.Res)
	case "H", "ORIGIN":
		return n.Host
	case "P":
		return n.Peer
	case "N":
		return fmt.Sprintf("%09d", n.Seq)
	}
	return n.Key
}

// set stores the text for a word, and reports whether the word can stand for it.
func (n *Names) set(word, text string) bool {
	switch word {
	case "R":
		n.Res = value.Resource(text)
	case "H", "ORIGIN":
		n.Host = text
	case "P":
		n.Peer = text
	case "N":
		seq, err := value.ParseSeq(text)
		n.Seq = seq
		return err == nil
	default:
		n.Key = text
		return text != "" && !strings.Contains(text, "/") && (word != "CLASS" || !strings.Contains(text, "-"))
	}
	return value.ValidName(text) == nil
}

// rows is the table, in the order of the source.
var rows []*Row

// Rows returns all rows. The caller must not change them.
func Rows() []*Row { return rows }

// splitPattern returns the words in capitals of a pattern, and the texts before, between and after them. Each command
// splits all patterns at its start, where a regular expression would cost a tenth of its time.
func splitPattern(pattern string) (texts, words []string) {
	isCapital := func(r rune) bool { return 'A' <= r && r <= 'Z' }
	for {
		start := strings.IndexFunc(pattern, isCapital)
		if start < 0 {
			return append(texts, pattern), words
		}
		rest := strings.TrimLeftFunc(pattern[start:], isCapital)
		texts = append(texts, pattern[:start])
		words = append(words, pattern[start:len(pattern)-len(rest)])
		pattern = rest
	}
}

// addRow adds a row to the table. Its pattern has to have count words.
func addRow(count int, pattern string, f *Format, by Writer, traits Traits, meaning string) *Row {
	r := &Row{Pattern: pattern, Format: f, Writer: by, Traits: traits, Meaning: meaning}
	path := strings.TrimSuffix(pattern, "/")
	r.texts, r.words = splitPattern(path)
	leaf, _ := splitPattern(leafOf(path))
	r.leaf = leaf[0]
	if len(r.words) != count {
		panic("schema: wrong number of names in " + pattern)
	}
	rows = append(rows, r)
	return r
}

func leafOf(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// IsDir reports whether the row describes directories.
func (r *Row) IsDir() bool { return r.Format == directory.Format }

// IsFile reports whether the row describes regular files.
func (r *Row) IsFile() bool { return r.Format == file.Format }

// Match returns the names in path, if path fits the pattern. The path of a directory has no slash at its end.
func (r *Row) Match(path string) (at Names, ok bool) {
	rest, ok := strings.CutPrefix(path, r.texts[0])
	for i := 0; ok && i < len(r.words); i++ {
		name := rest
		if end := r.texts[i+1]; end == "" {
			rest = ""
		} else {
			name, rest, ok = strings.Cut(rest, end)
		}
		ok = ok && at.set(r.words[i], name)
	}
	if !ok || rest != "" {
		return Names{}, false
	}
	return at, true
}

// Path returns the path with these names. It is the inverse of Match.
func (r *Row) Path(at Names) string {
	path := r.texts[0]
	for i, word := range r.words {
		path += at.get(word) + r.texts[i+1]
	}
	return path
}

// Matches reports whether path fits the pattern.
func (r *Row) Matches(path string) bool { _, ok := r.Match(path); return ok }

// In yields those of the entries that fit the pattern, with their names.
func (r *Row) In(entries []value.Entry) iter.Seq2[Names, value.Entry] {
	return func(yield func(Names, value.Entry) bool) {
		for _, e := range entries {
			if at, ok := r.Match(e.Path); ok && !yield(at, e) {
				return
			}
		}
	}
}

// Name returns the last component of the pattern, for messages.
func (r *Row) Name() string { return leafOf(r.Pattern) }

// Place is a path as the table sees it.
type Place struct {
	Row    *Row   // nil: the table has no row for the link
	Dir    *Row   // nil: the link is in the root, or in an unknown directory
	Names         // those of the directory, if Row is nil
	Traits Traits // of the row and of the directory
}

// index has the rows in the order in which Find tries them.
type index struct {
	byName   map[string][]*Row // links and files with a fixed name
	patterns []*Row            // the other links and files, those with the longest fixed text first
	dirs     []*Row            // likewise
}

var indexed = sync.OnceValue(func() index {
	x := index{byName: map[string][]*Row{}}
	for _, r := range slices.SortedStableFunc(slices.Values(rows), func(a, b *Row) int { return cmp.Compare(len(b.leaf), len(a.leaf)) }) {
		switch {
		case r.IsDir():
			x.dirs = append(x.dirs, r)
		case r.leaf == leafOf(r.Pattern):
			x.byName[r.leaf] = append(x.byName[r.leaf], r)
		default:
			x.patterns = append(x.patterns, r)
		}
	}
	return x
})

func firstMatch(list []*Row, path string) (*Row, Names) {
	leaf := leafOf(path)
	for _, r := range list {
		if strings.HasPrefix(leaf, r.leaf) {
			if at, ok := r.Match(path); ok {
				return r, at
			}
		}
	}
	return nil, Names{}
}

// FindDir returns the row of a directory and the names in its path; nil if there is none.
func FindDir(dir string) (*Row, Names) { return firstMatch(indexed().dirs, dir) }

// Find returns the place of a link or file.
func Find(path string) (p Place) {
	x, leaf := indexed(), leafOf(path)
	p.Dir, p.Names = FindDir(strings.TrimSuffix(path[:len(path)-len(leaf)], "/"))
	if p.Dir != nil {
		p.Traits = p.Dir.Traits
	}
	row, at := firstMatch(x.byName[leaf], path)
	if row == nil {
		row, at = firstMatch(x.patterns, path)
	}
	if row != nil {
		p.Row = row
		p.Names = at
		p.Traits |= row.Traits
	}
	return p
}

// Writer returns the writer of the link, or else that of the links in its directory.
func (p Place) Writer() Writer {
	if r := cmp.Or(p.Row, p.Dir); r != nil {
		return r.Writer
	}
	return Writer{}
}

// Decode parses the text of the link. The result has the type of the row; it is nil if there is no row.
func (p Place) Decode(text string) (any, error) {
	if p.Row == nil {
		return nil, nil
	}
	return p.Row.Format.decode(text, p.Log())
}

// Check returns an error if marsd has to report and ignore a link with this text.
func (p Place) Check(text string) error {
	if p.Row == nil || p.Row.Format.tolerant {
		return nil
	}
	_, err := p.Decode(text)
	return err
}
