package schema

import (
	"fmt"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// Reader reads single links: a tree or a snapshot.
type Reader interface {
	// Get returns the text of a live link.
	Get(path string) (text string, ok bool)
	// Entry returns a link with its stamp, or a tombstone.
	Entry(path string) (value.Entry, bool)
}

// State is the result of reading a link.
type State int

// The states of a link.
const (
	Missing State = iota // there is no link, or a tombstone
	Broken               // the text is no value of the link's type
	Empty                // the text says that there is no value: (none), OK, or 0 for a position
	Present              // the text is a value
)

// Value is a link that has been read.
type Value[T any] struct {
	_     [0]func()
	State State
	// V is the value. Unless the link is Present it is the zero value, with two exceptions that the original's tools
	// make, too: a name or text is always taken as written, and a broken number counts with its leading digits.
	V       T
	Text    string      // as written; "" if the link is Missing
	Stamp   value.Stamp // of the link or its tombstone; 0 if there is neither
	Deleted bool        // a tombstone proves that the link was deleted; another Missing link may still arrive
	Err     error       // why the link is Broken
}

// Link is one link of the tree, with values of type T. To compare links, compare their Path, not the pointers.
//
// Each package that uses the generic types of this package compiles their methods again for each T: also promoted
// methods, a pointer wrapper for each method that has a value receiver, and a function for ==. So these types do not embed
// Row or Format, Link has pointer receivers, and Link and Value have a field that prevents the function for ==.
type Link[T any] struct {
	_    [0]func()
	Row  *Row
	Path string

	typ *valueType[T]
	log logrecord.Name // N and the host, if the pattern has them
}

// Pending returns the value of a request that is newer than the link that marsd writes as its result; else the zero
// value. An older request is done, or belongs to an earlier resource.
func Pending[T, U any](t Reader, order *Link[T], result *Link[U]) (v T) {
	if o := order.Read(t); o.Stamp > result.Read(t).Stamp {
		return o.V
	}
	return v
}

// Read reads the link.
func (l *Link[T]) Read(t Reader) Value[T] {
	e, known := t.Entry(l.Path)
	v := l.Parse(e.Value)
	if known {
		v.Stamp = e.Stamp
	}
	return v
}

// Parse returns what the link means if it has this text. "" stands for a missing link.
func (l *Link[T]) Parse(text string) Value[T] {
	if text == "" || text == value.Deleted {
		return Value[T]{V: l.typ.missing, Deleted: text != ""}
	}
	v := Value[T]{State: Present, Text: text}
	switch v.V, v.Err = l.typ.parse(text, l.log); {
	case v.Err != nil:
		v.State = Broken
	case l.typ.Format.isEmpty(text):
		v.State = Empty
	}
	return v
}

// Get returns Value.V. It is for callers to which a missing link means the zero value: off, 0, no name.
func (l *Link[T]) Get(t Reader) T { return l.Parse(l.Text(t)).V }

// Lookup returns Value.V, and whether the link is Present.
func (l *Link[T]) Lookup(t Reader) (T, bool) {
	v := l.Parse(l.Text(t))
	return v.V, v.State == Present
}

// Is reports whether the link has exactly the value v. A Missing link has no value.
func (l *Link[T]) Is(t Reader, v T) bool {
	text, exists := t.Get(l.Path)
	return exists && text == l.typ.format(v)
}

// Exists reports whether the link is not Missing.
func (l *Link[T]) Exists(t Reader) bool { _, ok := t.Get(l.Path); return ok }

// Text returns the link as written, to show or copy it; "" if it is Missing.
func (l *Link[T]) Text(t Reader) string { text, _ := t.Get(l.Path); return text }

// To returns the arguments for a function that sets the link to v.
func (l *Link[T]) To(v T) (path, text string) { return l.Path, l.typ.format(v) }

// ToEmpty returns the arguments that make the link Empty. The type of the link has to have a text for that.
func (l *Link[T]) ToEmpty() (path, text string) { return l.Path, l.typ.Format.empty }

// Row1 is a row whose pattern has one name.
type Row1[A ~string, T any] struct {
	Row *Row
	typ *valueType[T]
}

// Of returns the link with that name in its path.
func (r Row1[A, T]) Of(a A) *Link[T] {
	return &Link[T]{Row: r.Row, typ: r.typ, Path: r.Row.texts[0] + string(a) + r.Row.texts[1]}
}

// Row2 is a row whose pattern has two names.
type Row2[A, B ~string, T any] Row1[A, T]

// Of returns the link with these names in its path, in the order of the pattern.
func (r Row2[A, B, T]) Of(a A, b B) *Link[T] {
	return &Link[T]{Row: r.Row, typ: r.typ, Path: r.Row.texts[0] + string(a) + r.Row.texts[1] + string(b) + r.Row.texts[2]}
}

// Flag is the row of a switch or a state that each member has.
type Flag = Row2[value.Resource, string, bool]

// Off is the text of a Flag that is off.
const Off = "0"

// Row3 is a row whose pattern has three names.
type Row3[A ~string, T any] Row1[A, T]

// Of returns the link with these names in its path, in the order of the pattern.
func (r Row3[A, T]) Of(a A, b, c string) *Link[T] {
	return &Link[T]{Row: r.Row, typ: r.typ, Path: r.Row.texts[0] + string(a) + r.Row.texts[1] + b + r.Row.texts[2] + c + r.Row.texts[3]}
}

// LogRow is a row whose pattern has a resource, the number of a log and a host.
type LogRow[T any] struct{ Row3[value.Resource, T] }

// Of returns the link of a host for log number seq.
func (r LogRow[T]) Of(res value.Resource, seq int, host string) *Link[T] {
	l := r.Row3.Of(res, fmt.Sprintf("%09d", seq), host)
	l.log = logrecord.Name{Seq: seq, Host: host}
	return l
}

// For returns the link of a log.
func (r LogRow[T]) For(res value.Resource, log logrecord.Name) *Link[T] {
	return r.Of(res, log.Seq, log.Host)
}

// The functions below add a row to the table. They differ in the names that the pattern has.

func single[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) *Link[T] {
	r := addRow(0, pattern, t.Format, by, traits, meaning)
	return &Link[T]{Row: r, typ: t, Path: r.texts[0]}
}

func ofHost[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row1[string, T] {
	return Row1[string, T]{addRow(1, pattern, t.Format, by, traits, meaning), t}
}

func ofKey[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row1[string, T] {
	return ofHost(pattern, t, by, traits, meaning)
}

func ofHostKey[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row2[string, string, T] {
	return Row2[string, string, T]{addRow(2, pattern, t.Format, by, traits, meaning), t}
}

func ofHostKeys[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row3[string, T] {
	return Row3[string, T]{addRow(3, pattern, t.Format, by, traits, meaning), t}
}

func ofHostResource[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row2[string, value.Resource, T] {
	return Row2[string, value.Resource, T]{addRow(2, pattern, t.Format, by, traits, meaning), t}
}

func ofResource[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row1[value.Resource, T] {
	return Row1[value.Resource, T]{addRow(1, pattern, t.Format, by, traits, meaning), t}
}

func ofMember[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row2[value.Resource, string, T] {
	return Row2[value.Resource, string, T]{addRow(2, pattern, t.Format, by, traits, meaning), t}
}

func ofResourceKey[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row2[value.Resource, string, T] {
	return ofMember(pattern, t, by, traits, meaning)
}

func ofMemberKey[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) Row3[value.Resource, T] {
	return Row3[value.Resource, T]{addRow(3, pattern, t.Format, by, traits, meaning), t}
}

func ofLog[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) LogRow[T] {
	return LogRow[T]{ofMemberKey(pattern, t, by, traits, meaning)}
}

// other adds a row that no code builds a path from.
func other[T any](pattern string, t *valueType[T], by Writer, traits Traits, meaning string) *Row {
	_, words := splitPattern(pattern)
	return addRow(len(words), pattern, t.Format, by, traits, meaning)
}

// The writers of the table.
var (
	marsadm  = by("marsadm")
	marsd    = Writer{Daemon: true}
	original = Writer{} // only the original or an older release writes the link
)

func by(commands string) Writer       { return Writer{Commands: commands} }
func marsdAnd(commands string) Writer { return Writer{Daemon: true, Commands: commands} }
