package symlinktree

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"mars/internal/format/schema"
	"mars/internal/format/value"
)

// Limits for links on the disk and from peers.
const (
	MaxPath  = 512           // bytes of a path relative to the root
	MaxValue = 4096          // bytes of a link text
	MaxDepth = 4             // components of a path
	MaxName  = value.MaxName // bytes of a host or resource name
)

// MaxNewValue is the longest value that this package writes, in bytes. xfs stores no longer link, and a value must be
// the same on all nodes.
const MaxNewValue = value.MaxLink

// Causes of a refused path, value or name. They are wrapped with the text in question.
var (
	errPath  = errors.New("bad path")
	errValue = value.ErrValue
	errName  = value.ErrName
)

// validValue returns nil if v can be the text of a link, else the reason.
func validValue(v string) error {
	switch {
	case v == "":
		return fmt.Errorf("%w: empty (a symlink cannot be)", errValue)
	case len(v) > MaxValue:
		return fmt.Errorf("%w: %d bytes, at most %d are allowed", errValue, len(v), MaxValue)
	case strings.ContainsAny(v, "\x00\n"):
		return fmt.Errorf("%w %.80q: contains NUL or newline", errValue, v)
	case !utf8.ValidString(v):
		return fmt.Errorf("%w %.80q: not UTF-8", errValue, v)
	}
	return nil
}

// ValidNewValue checks a value that is to be written. It is stricter than validValue, because existing values may be
// longer.
func ValidNewValue(v string) error {
	if len(v) > MaxNewValue {
		return fmt.Errorf("%w: %d bytes, at most %d are allowed", errValue, len(v), MaxNewValue)
	}
	return validValue(v)
}

// CutValue shortens a text for display to MaxNewValue.
func CutValue(v string) string {
	if len(v) <= MaxNewValue {
		return v
	}
	const more = "..."
	return strings.ToValidUTF8(v[:MaxNewValue-len(more)], "") + more
}

// ValidPath returns nil if path can be the path of a link in the tree, else the reason. It must be relative and clean,
// without names that start with a dot, with at most MaxDepth components, and every directory in it of a known class. So
// a path never leads out of the root, or into a directory of another program.
func ValidPath(path string) error {
	if err := checkPathText(path); err != nil {
		return err
	}
	dir, name := splitPath(path)
	if dirClass(dir) == classUnknown {
		return fmt.Errorf("%w %.80q: %q is not a directory of the tree", errPath, path, dir)
	}
	if childClass(dir, name) != classUnknown {
		return fmt.Errorf("%w %.80q: names a directory, not a link", errPath, path)
	}
	return nil
}

// checkPathText checks path without regard to the classes of its directories.
func checkPathText(path string) error {
	switch {
	case path == "":
		return fmt.Errorf("%w: empty", errPath)
	case len(path) > MaxPath:
		return fmt.Errorf("%w %.40q...: %d bytes, at most %d are allowed", errPath, path, len(path), MaxPath)
	case path[0] == '/':
		return fmt.Errorf("%w %.80q: absolute", errPath, path)
	case !utf8.ValidString(path):
		return fmt.Errorf("%w %.80q: not UTF-8", errPath, path)
	}
	depth := 0
	for rest, more := path, true; more; {
		var name string
		name, rest, more = strings.Cut(rest, "/")
		depth++
		if depth > MaxDepth {
			return fmt.Errorf("%w %.80q: more than %d components", errPath, path, MaxDepth)
		}
		if err := checkComponent(name); err != nil {
			return fmt.Errorf("%w %.80q: %w", errPath, path, err)
		}
	}
	return nil
}

var (
	errEmptyComponent = errors.New("empty component")
	errDotName        = errors.New("component starts with a dot")
	errControl        = errors.New("control character")
	errLongComponent  = errors.New("component longer than 200 bytes")
)

// maxComponent is the longest name in a path, in bytes. With the prefix of a temporary name it stays within NAME_MAX
// (255).
const maxComponent = 200

func checkComponent(name string) error {
	switch {
	case name == "":
		return errEmptyComponent
	case name[0] == '.':
		return errDotName
	case len(name) > maxComponent:
		return errLongComponent
	}
	for i := 0; i < len(name); i++ {
		if name[i] < 0x20 || name[i] == 0x7f {
			return errControl
		}
	}
	return nil
}

// splitPath splits path into directory ("" = root) and name.
func splitPath(path string) (dir, name string) {
	if dir, name, found := strings.CutLast(path, "/"); found {
		return dir, name
	}
	return "", path
}

func joinPath(dir, name string) string {
	if dir == "" {
		return name
	}
	return dir + "/" + name
}

// class is the kind of a directory. It decides whether the directory is scanned and replicated.
type class int

const (
	classUnknown  class = iota // not part of the tree: neither read nor made
	classRoot                  // the root itself
	classResource              // resource-R
	classShared                // replicated leaf: ips, defaults*, actual-*, todo-*, userspace
	classLocal                 // unreplicated leaf: local-*, cache-*, probe-*, backups-*
)

// dirClass classifies a directory path relative to the root.
func dirClass(dir string) class {
	if dir == "" {
		return classRoot
	}
	parent, name := splitPath(dir)
	if parent != "" && dirClass(parent) != classResource {
		return classUnknown
	}
	return childClass(parent, name)
}

// childClass classifies the directory name inside parent, whose class is known.
func childClass(parent, name string) class {
	switch {
	case name == "defaults", name == "userspace",
		namedAfter(name, "defaults-"), namedAfter(name, "actual-"), namedAfter(name, "todo-"):
		if leafParent(parent) {
			return classShared
		}
	case namedAfter(name, "local-"):
		if leafParent(parent) {
			return classLocal
		}
	case parent != "":
		return classUnknown
	case name == "ips":
		return classShared
	case namedAfter(name, "resource-"):
		return classResource
	case namedAfter(name, "cache-"), namedAfter(name, "probe-"), len(name) > 8 && strings.HasPrefix(name, "backups-"):
		return classLocal
	}
	return classUnknown
}

// leafParent reports whether parent can contain leaf directories: the root and resource directories can.
func leafParent(parent string) bool { return parent == "" || namedAfter(parent, "resource-") }

// namedAfter reports whether name is prefix plus the name of a host or resource.
func namedAfter(name, prefix string) bool {
	rest, ok := strings.CutPrefix(name, prefix)
	return ok && ValidName(rest) == nil
}

// Replicated reports whether peers exchange path. They do not exchange the directories local-*, cache-*, probe-* and
// backups-*, names that start with a dot, lost+found, ignore*, and read-stamp, which each host writes for itself.
func Replicated(path string) bool {
	dir, name := splitPath(path)
	switch dirClass(dir) {
	case classUnknown, classLocal:
		return false
	}
	ignored := strings.HasPrefix(name, ".") || strings.HasPrefix(name, "ignore")
	if name == "" || ignored || name == "lost+found" || name == "read-stamp" {
		return false
	}
	return childClass(dir, name) == classUnknown
}

// isLogName reports whether path is the name of a logfile. Logfiles are regular files; a link of such a name is a
// tombstone.
func isLogName(path string) bool {
	dir, name := splitPath(path)
	return dirClass(dir) == classResource && strings.HasPrefix(name, "log-")
}

// IsBeacon reports whether path is a heartbeat of a host. Merge writes it last, so a reader that sees it also sees all
// earlier changes.
func IsBeacon(path string) bool {
	return schema.Time.Row.Matches(path) || schema.Alive.Row.Matches(path)
}

// DaemonLock is the file in the root that marsd holds locked while it runs.
const DaemonLock = ".marsd.lock"

// CheckValue returns an error if text is not a valid value for the link at path. Links that the schema does not know
// can have any value. Merge does not use it: even a value that this node cannot parse must be the same on all nodes.
func CheckValue(path, text string) error {
	if err := ValidPath(path); err != nil {
		return err
	}
	if err := validValue(text); err != nil || text == Deleted {
		return err
	}
	if err := schema.Find(path).Check(text); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
