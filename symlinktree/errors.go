package symlinktree

import (
	"errors"
	"fmt"
	"strings"
)

// Causes of errors. They are wrapped with the path and a hint.
var (
	// errReadOnly: the tree was opened with Options.ReadOnly.
	errReadOnly = errors.New("tree is open read-only")
	// ErrStale: the link has a newer value than the one given to SetAt, or another one than Replace expects.
	ErrStale = errors.New("a newer value is there")
	// errFuture: a stamp is further ahead of the real clock than MaxFuture.
	errFuture = errors.New("stamp too far in the future")
	// errRegularFile: a link would replace a file that can contain data.
	errRegularFile = errors.New("is a regular file")
	// errIsDirectory: a link would replace a directory or a special file.
	errIsDirectory = errors.New("is a directory or special file")
	// errNotDirectory: a component of the path exists and is not a directory.
	errNotDirectory = errors.New("is not a directory")
	// errUnreplicated: a peer has sent a path that is not replicated.
	errUnreplicated = errors.New("is not replicated")
	// ErrVanished: a directory with live links is missing on the disk. Its links stay in memory and are written back
	// with the directory.
	ErrVanished = errors.New("directory has vanished")
	// errRootGone: the root is no longer the directory that was opened. It was unmounted, or another file system is
	// mounted over it.
	errRootGone = errors.New("root of the tree is gone")
	// errContended: other processes kept changing the path during all attempts.
	errContended = errors.New("path keeps changing")
)

// refusal is an entry that Merge has refused.
type refusal struct {
	Path string
	Err  error
}

// maxRefusals is the maximum of entries in a mergeError.
const maxRefusals = 16

// mergeError lists the entries of a peer that were refused. All others were merged.
type mergeError struct {
	From    string
	Refused []refusal // the first maxRefusals
	Total   int
}

func (e *mergeError) add(path string, err error) {
	e.Total++
	if len(e.Refused) < maxRefusals {
		e.Refused = append(e.Refused, refusal{Path: path, Err: err})
	}
}

func (e *mergeError) orNil() error {
	if e.Total == 0 {
		return nil
	}
	return e
}

func (e *mergeError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "merge from %s: %d entries refused", e.From, e.Total)
	for _, r := range e.Refused {
		fmt.Fprintf(&b, "; %.200q: %v", r.Path, r.Err)
	}
	if more := e.Total - len(e.Refused); more > 0 {
		fmt.Fprintf(&b, "; and %d more", more)
	}
	return b.String()
}

// Unwrap makes errors.Is find the causes.
func (e *mergeError) Unwrap() []error {
	list := make([]error, len(e.Refused))
	for i, r := range e.Refused {
		list[i] = r.Err
	}
	return list
}
