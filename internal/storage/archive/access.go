package archive

import (
	"time"

	"mars/internal/storage/archive/store"
	"mars/internal/sys/vfs"
)

// Access has the secrets for one backup target. It is never stored in the tree.
type Access struct {
	Credentials store.Credentials `json:"credentials,omitzero"`
	Key         string            `json:"key,omitempty"` // the text of its file; "": no encryption
}

// Open returns the store of a target, and the key.
func (a Access) Open(target string, fsys vfs.FS, now func() time.Time) (s store.Store, k Key, err error) {
	if a.Key != "" {
		if k, err = ParseKey([]byte(a.Key)); err != nil {
			return nil, k, err
		}
	}
	s, err = store.Open(target, a.Credentials, fsys, now)
	return s, k, err
}

// OrderFilePrefix begins the name of an Order.AccessFile.
const OrderFilePrefix = "archive-order."

// OrderFile is the content of an Order.AccessFile.
type OrderFile struct {
	Access
	Findings []string `json:"findings,omitempty"` // of Learn: the faulty objects that the check could not name in the target
}
