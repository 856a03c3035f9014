package archive

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/vfs"
)

// Named is the content of the file of a named target.
type Named struct {
	Version    int      `json:"version"`
	Address    string   `json:"address"`
	Access              // with the writer key
	Identities []string `json:"identities,omitempty"` // the identities that set-target has found there
	Present    []string `json:"present,omitempty"`    // all identities of the place that it has found last; since version 0.6
	Unshared   bool     `json:"unshared,omitempty"`   // other nodes have other places on purpose; since version 0.6
	Revision   string   `json:"revision"`

	MaxLock time.Duration `json:"max_lock,omitempty"` // the longest lock that the desired state can set
}

const (
	namedVersion = 1
	maxNamed     = 1 << 20
	maxPublished = 8 // identities in a link
)

// State returns what other nodes may know.
func (n Named) State() schema.TargetState {
	if n.Unshared { // without identities it differs from no other place
		return schema.TargetState{Address: n.Address, Revision: n.Revision}
	}
	present := n.Present
	if present == nil {
		present = n.Identities
	}
	present = present[max(0, len(present)-maxPublished):]
	return schema.TargetState{Address: n.Address, Revision: n.Revision, Identities: strings.Join(present, " ")}
}

// Targets are the named targets of one node.
type Targets struct {
	FS   vfs.FS
	Dir  string // of the cluster secret
	Node string
}

func (t Targets) path(name string) string { return filepath.Join(t.Dir, "target."+name+"."+t.Node) }

// Names returns the names that have a file.
func (t Targets) Names() (names []string) {
	entries, _ := t.FS.ReadDir(t.Dir) // a directory that cannot be read has no usable target
	for _, e := range entries {
		if words := strings.Split(e.Name(), "."); len(words) == 3 && e.Name() == filepath.Base(t.path(words[1])) {
			names = append(names, words[1])
		}
	}
	return names
}

// Read returns a target. The error is fs.ErrNotExist for an unknown name, and for a text that is no name.
func (t Targets) Read(name string) (n Named, err error) {
	if value.ValidName(name) != nil {
		return n, fs.ErrNotExist
	}
	text, err := vfs.ReadFile(t.FS, t.path(name), maxNamed)
	if err == nil && (json.Unmarshal(text, &n) != nil || n.Version != namedVersion || n.Address == "") {
		return Named{}, fmt.Errorf("%s is damaged, or of a later release: repeat marsadm set-target", t.path(name))
	}
	return n, err
}

// Store writes the file for the address and the Access of n, and returns its content. Without Identities it creates the
// target; else that has to have one of them. marsd never creates a named target, so it notices a missing mount.
func (t Targets) Store(ctx context.Context, name string, n Named, now func() time.Time) (Named, error) {
	if err := value.ValidName(name); err != nil {
		return n, err
	}
	s, _, err := n.Open(n.Address, t.FS, now)
	if err != nil {
		return n, err
	}
	defer s.Close()
	if n.Identities == nil {
		if err := s.Create(ctx); err != nil {
			return n, err
		}
	}
	id, err := s.Bind(ctx, n.Identities)
	if err != nil {
		return n, err
	}
	if n.Present, err = store.Identities(ctx, s, id); err != nil {
		return n, err
	}
	old, _ := t.Read(name) // a damaged file is replaced
	if old.Address == n.Address {
		n.Identities = old.Identities
	}
	if !slices.Contains(n.Identities, id) {
		n.Identities = append(slices.Clip(n.Identities), id)
	}
	n.Version = namedVersion
	n.Revision = old.Revision
	if reflect.DeepEqual(n, old) {
		return n, nil
	}
	n.Revision = rand.Text()
	text, _ := json.Marshal(n) // it has only texts and numbers
	return n, vfs.WriteFile(t.FS, t.path(name), text, true)
}

// Remove removes the file of a name.
func (t Targets) Remove(name string) error {
	if err := t.FS.Remove(t.path(name)); err != nil {
		return err
	}
	return t.FS.SyncDir(t.Dir)
}
