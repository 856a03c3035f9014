// Package change describes changes of the tree as values. An operation plans a batch of them without touching the tree,
// so a dry run can show the same batch that a real run applies.
package change

import (
	"fmt"
	"path/filepath"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Kind is the type of a change.
type Kind int

// The kinds of changes. The functions below describe them.
const (
	KindSet Kind = iota
	KindSetAt
	KindDelete
	KindUnlink
	KindRemove
	KindMkdir
	KindRmdir
	KindLog
	KindNextLog
)

// Op is one step of a batch. Paths are relative to the root.
type Op struct {
	Kind  Kind
	Path  string
	Value string
	Stamp symlinktree.Stamp // KindSetAt
}

// Set writes a link with a fresh stamp.
func Set(path, value string) Op { return Op{Kind: KindSet, Path: path, Value: value} }

// SetAt writes a link with a given stamp.
func SetAt(path, value string, s symlinktree.Stamp) Op { return Op{KindSetAt, path, value, s} }

// Delete puts a tombstone in place of a link or a logfile.
func Delete(path string) Op { return Op{Kind: KindDelete, Path: path} }

// Unlink removes a link on this node only.
func Unlink(path string) Op { return Op{Kind: KindUnlink, Path: path} }

// RemoveFile removes a regular file on this node only.
func RemoveFile(path string) Op { return Op{Kind: KindRemove, Path: path} }

// Mkdir makes a directory.
func Mkdir(path string) Op { return Op{Kind: KindMkdir, Path: path} }

// Mkdirs makes directories of the schema.
func Mkdirs(dirs ...*schema.Link[string]) []Op {
	return lists.Map(dirs, func(d *schema.Link[string]) Op { return Mkdir(d.Path) })
}

// Rmdir removes an empty directory on this node only.
func Rmdir(path string) Op { return Op{Kind: KindRmdir, Path: path} }

// CreateLog creates an empty logfile.
func CreateLog(path string) Op { return Op{Kind: KindLog, Path: path} }

// CreateNextLog is CreateLog for a rotation. If marsd or another command has just created that logfile, it stays as it
// is.
func CreateNextLog(path string) Op { return Op{Kind: KindNextLog, Path: path} }

// JustAfter returns the weakest stamp that replaces a link with stamp s.
func JustAfter(s symlinktree.Stamp) symlinktree.Stamp { return s + 1 }

// Describe returns the change in words. For links it uses the wording of the original MARS.
func (o Op) Describe(root string) string {
	p := filepath.Join(root, o.Path)
	switch o.Kind {
	case KindSet:
		return fmt.Sprintf("create symlink '%s' -> '%s'", p, o.Value)
	case KindSetAt:
		return fmt.Sprintf("create symlink '%s' -> '%s' with stamp %s", p, o.Value, o.Stamp)
	case KindDelete:
		return fmt.Sprintf("create symlink '%s' -> '%s'", p, symlinktree.Deleted)
	case KindUnlink, KindRemove:
		return fmt.Sprintf("remove '%s'", p)
	case KindMkdir:
		return fmt.Sprintf("create directory '%s'", p)
	case KindRmdir:
		return fmt.Sprintf("remove directory '%s'", p)
	}
	return fmt.Sprintf("create logfile '%s'", p)
}
