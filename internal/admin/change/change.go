// Package change has the single changes of the tree from which operations make their batches.
package change

import (
	"fmt"
	"path/filepath"

	"mars/symlinktree"
)

// Kind is the type of an operation.
type Kind int

const (
	KindSet    Kind = iota // write a link with a fresh stamp, even if it has that value
	KindSetAt              // write a link with a given stamp
	KindDelete             // put a tombstone in place of a link or a logfile
	KindUnlink             // remove a link here only
	KindRemove             // remove a regular file here only
	KindMkdir              // make a directory
	KindRmdir              // remove a directory here only, if it is empty
	KindLog                // create an empty logfile, which must not exist
)

// Op is one step of a batch. Paths are relative to the root.
type Op struct {
	Kind  Kind
	Path  string
	Value string
	Stamp symlinktree.Stamp // KindSetAt
}

func Set(path, value string) Op                        { return Op{Kind: KindSet, Path: path, Value: value} }
func SetAt(path, value string, s symlinktree.Stamp) Op { return Op{KindSetAt, path, value, s} }
func Delete(path string) Op                            { return Op{Kind: KindDelete, Path: path} }
func Unlink(path string) Op                            { return Op{Kind: KindUnlink, Path: path} }
func RemoveFile(path string) Op                        { return Op{Kind: KindRemove, Path: path} }
func Mkdir(path string) Op                             { return Op{Kind: KindMkdir, Path: path} }
func Rmdir(path string) Op                             { return Op{Kind: KindRmdir, Path: path} }
func CreateLog(path string) Op                         { return Op{Kind: KindLog, Path: path} }

// JustAfter returns the weakest stamp that replaces a link with stamp s.
func JustAfter(s symlinktree.Stamp) symlinktree.Stamp { return s + 1 }

// Describe returns the change in words. Those about links are the words of the original.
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
