package pool

import (
	"crypto/rand"
	"path/filepath"
	"strings"

	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// Name identifies a pool disk. No name is used twice, so an old request cannot apply to a newer disk.
type Name struct {
	Res    symlinktree.Resource
	ID     string // of the replica
	Volume string
	Token  string // tells further volumes of the same name apart
}

var diskName = input.Pattern(`^mars\.([-\w]+)\.([a-z2-7]{8})(?:\.([-\w]+)\.([a-z0-9]+))?$`)

// NewID returns a random ID of a replica, or a token.
func NewID() string { return strings.ToLower(rand.Text()[:8]) }

// NameOf returns the name in the path of a pool disk. ok is false for any other path.
func NameOf(path string) (n Name, ok bool) {
	m := diskName().FindStringSubmatch(filepath.Base(path))
	if m == nil {
		return n, false
	}
	return Name{symlinktree.Resource(m[1]), m[2], m[3], m[4]}, true
}

// String returns the name of the file or logical volume.
func (n Name) String() string { return "mars." + string(n.Res) + "." + n.Key() }

// Valid reports whether a disk can have this name. Its parts come from other nodes.
func (n Name) Valid() bool {
	parsed, ok := NameOf(n.String())
	return ok && parsed == n
}

// Key returns the key of the link that releases the disk. That of the first volume releases all disks of the replica.
func (n Name) Key() string {
	if n.Volume == volume.First {
		return n.ID
	}
	return n.ID + "." + n.Volume + "." + n.Token
}

var reservedByLVM = input.Pattern(`_(cdata|cmeta|corig|cpool|cvol|wcorig|[mr]image|mlog|pmspare|[rti]meta|[tv]data|iorig|vorigin)`)

// NameObstacle returns why a kind of pool cannot have disks for resources or volumes with these names; "" if it can.
func NameObstacle(kind string, names ...string) string {
	if part := reservedByLVM().FindString(strings.Join(names, " ")); part != "" && kind != conf.DirPool {
		return "LVM allows no name with " + part
	}
	return ""
}
