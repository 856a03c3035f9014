package resync

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

const (
	noteVersion = 1
	maxNote     = 16 << 20 // bytes
)

// note has the metadata that a restore needs in addition to the content. It is not changed after it was stored.
type note struct {
	Version int               `json:"version"`
	Token   string            `json:"token"` // of its snapshot
	At      string            `json:"position"`
	Time    symlinktree.Stamp `json:"time"`
	Size    int64             `json:"size"` // of the consistent volumes
	Layout  string            `json:"layout"`

	FirstLog  int                  `json:"first_log"`  // see schema.SkipCheck
	FirstLink int                  `json:"first_link"` // see schema.Kept.Links
	Links     map[string]string    `json:"links"`      // by path; see describesContent
	Lineage   string               `json:"lineage"`    // see lineage.Store.Export
	Discarded map[uint64]time.Time `json:"discarded"`  // see snapshot.RecoveryWindow.Discarded

	Restored bool   `json:"restored,omitempty"` // a restore has written the content, and may have changed links
	Wrong    bool   `json:"wrong,omitempty"`    // see schema.Kept.Wrong
	Why      string `json:"why,omitempty"`      // the snapshot could not be taken

	at     logfile.Position
	layout volume.Layout
}

// loadNote returns the stored note; nil if there is none.
func (k *PreResyncKeeper) loadNote() (*note, error) {
	b, err := vfs.ReadFile(k.r.FS, k.r.Path(schema.KeptStateFile), maxNote)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	n := &note{}
	if err == nil {
		err = json.Unmarshal(b, n)
	}
	if err == nil && n.Version != noteVersion {
		err = fmt.Errorf("unknown format version %d", n.Version)
	}
	if err == nil {
		n.at, err = logfile.ParsePosition(n.At)
	}
	if err == nil {
		n.layout, err = volume.Parse(n.Layout)
	}
	if err != nil {
		return nil, err
	}
	return n, nil
}

// storeNote replaces the stored note durably.
func (k *PreResyncKeeper) storeNote(n note) error {
	n.Version = noteVersion
	n.At = n.at.String()
	n.Layout = n.layout.String()
	b, err := json.MarshalIndent(n, "", "\t")
	if err != nil {
		return err
	}
	return vfs.WriteFile(k.r.FS, k.r.Path(schema.KeptStateFile), append(b, '\n'), true)
}

// describesContent reports whether a link tells the history of the disk of this node, or a doubt about its content.
func (k *PreResyncKeeper) describesContent(at schema.Place) bool {
	return at.Res == k.r.Res && at.Host == k.r.Node &&
		(at.Row == schema.Version.Row || at.Row == schema.Faked.Row || at.Row == schema.Verified.Row)
}
