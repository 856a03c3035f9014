package admission

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// The file has one JSON object a line: a signature with its entries. Later lines replace earlier ones. A line that
// cannot be read is skipped, and a wrong one does no harm, because peers check each signature.

// record is a line of the file.
type record struct {
	Version int    `json:"v"`
	Key     string `json:"key"`
	*transport.Proof
	Entries []storedEntry `json:"entries"`
}

const fileVersion = 1

type storedEntry struct {
	Path  string `json:"path"`
	Value string `json:"value"`
	Stamp int64  `json:"stamp,string"`
}

// file is the state of the stored signatures. Only one goroutine at a time stores.
type file struct {
	size    int64
	compact int64            // size after the last rewrite
	lacking map[string]int64 // stamps of the signatures whose links the tree lacked at the last rewrite
	queued  chan struct{}    // there is something to store
	urgent  chan struct{}    // ... and it must not wait
	overrun bool             // the queue was dropped, so the file has to be rewritten; guarded by Keeper.mu
}

const (
	storeInterval = time.Second
	maxQueue      = 1 << 16 // entries
	minRewrite    = 256 << 10
	maxFile       = 1 << 30
)

func (k *Keys) path() string {
	return filepath.Join(k.cfg.Tree.Root(), schema.ProofFile.Of(k.cfg.Node).Path)
}

func (k *Keys) load() {
	k.file.queued, k.file.urgent = make(chan struct{}, 1), make(chan struct{}, 1)
	text, err := vfs.ReadFile(k.cfg.FS, k.path(), maxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.cfg.Log.Warn("cannot read the signatures of links; peers will send them again", logkey.Path, k.path(), logkey.Err, err)
	}
	for line := range bytes.Lines(text) {
		var r record
		if json.Unmarshal(line, &r) != nil || r.Version != fileVersion || r.Proof == nil {
			continue
		}
		for _, e := range r.Entries {
			if known, _ := k.cfg.Tree.Entry(e.Path); e.Stamp > int64(known.Stamp) {
				continue // a power cut has lost the link, so the signature of its previous value counts
			}
			k.signed[e.Path] = signedEntry{TreeEntry: transport.TreeEntry{Path: e.Path, Value: e.Value, Stamp: e.Stamp,
				Proof: r.Proof}, key: r.Key}
		}
	}
	k.file.size = int64(len(text))
	k.file.overrun = len(text) > 0 && text[len(text)-1] != '\n' // a crash has cut the last line
}

// enqueue makes Run store a signature; mu is held. Without the links of a log or a membership, a third node cannot
// follow a history whose writer is dead, so their signatures do not wait.
func (k *Keys) enqueue(p signedEntry) {
	k.queue = append(k.queue, p)
	if len(k.queue) > maxQueue {
		k.queue, k.file.overrun = nil, true
	}
	wait.TrySend(k.file.queued)
	if schema.Lineage.Row.Matches(p.Path) || schema.Disk.Row.Matches(p.Path) {
		wait.TrySend(k.file.urgent)
	}
}

// Run stores new signatures until ctx ends. Close stores the rest.
func (k *Keys) Run(ctx context.Context) {
	for failed := false; ; {
		if wait.For(ctx, k.file.queued) != nil {
			return
		}
		err := k.store()
		if err != nil && !failed {
			k.cfg.Log.Warn("cannot store the signatures of links", logkey.Path, k.path(), logkey.Err, err)
		}
		failed = err != nil
		if failed {
			wait.TrySend(k.file.queued)
		}
		select {
		case <-ctx.Done():
		case <-k.file.urgent:
		case <-time.After(storeInterval):
		}
	}
}

// Close stores the last signatures and those of the heartbeats, after Run has returned.
func (k *Keys) Close() error {
	k.mu.Lock()
	for _, host := range symlinktree.Hosts(k.cfg.Tree.Snapshot()) {
		if p, has := k.signed[schema.Time.Of(host).Path]; has && host != k.cfg.Node {
			k.queue = append(k.queue, p)
		}
	}
	k.mu.Unlock()
	return k.store()
}

// store appends the queue to the file, or rewrites the file if most of it is outdated.
func (k *Keys) store() (err error) {
	k.mu.Lock()
	list := k.queue
	rewrite := k.file.overrun || k.file.size > 2*k.file.compact+minRewrite
	k.queue, k.file.overrun = nil, false
	k.mu.Unlock()
	switch {
	case rewrite || (len(list) > 0 && k.file.size == 0):
		err = k.rewrite()
	case len(list) > 0:
		err = k.appendToFile(encode(list))
	}
	if err != nil {
		k.mu.Lock()
		k.file.overrun = true
		k.mu.Unlock()
	}
	return err
}

func (k *Keys) appendToFile(text []byte) error {
	f, err := k.cfg.FS.OpenFile(k.path(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(text, k.file.size); err == nil {
		k.file.size += int64(len(text))
		err = f.Datasync()
	}
	return errors.Join(err, f.Close())
}

// rewrite replaces the file by the signatures of other nodes' links that are not deleted.
func (k *Keys) rewrite() error {
	k.mu.Lock()
	s, old := k.cfg.Tree.Snapshot(), k.file.lacking
	k.file.lacking = make(map[string]int64)
	maps.DeleteFunc(k.signed, func(path string, p signedEntry) bool {
		e, known := s.Entry(path)
		if !known && old[path] != p.Stamp { // a signature is kept before its link is merged
			k.file.lacking[path] = p.Stamp
			return false
		}
		return !known || (e.IsDeleted() && int64(e.Stamp) >= p.Stamp)
	})
	list := slices.Collect(maps.Values(k.signed))
	k.mu.Unlock()
	list = slices.DeleteFunc(list, func(p signedEntry) bool { return schema.Find(p.Path).Host == k.cfg.Node })
	slices.SortFunc(list, func(a, b signedEntry) int {
		return cmp.Or(bytes.Compare(a.Proof.Signature, b.Proof.Signature), cmp.Compare(a.Path, b.Path))
	})
	text := encode(list)
	if err := replica.WriteFile(k.cfg.FS, k.path(), text, true); err != nil {
		return err
	}
	k.file.size, k.file.compact = int64(len(text)), int64(len(text))
	return nil
}

// encode returns the lines for entries. Neighbours with the same signature share a line.
func encode(list []signedEntry) []byte {
	var text bytes.Buffer
	for enc := json.NewEncoder(&text); len(list) > 0; {
		r := record{Version: fileVersion, Key: list[0].key, Proof: list[0].Proof}
		for ; len(list) > 0 && list[0].key == r.Key && bytes.Equal(list[0].Proof.Signature, r.Signature); list = list[1:] {
			r.Entries = append(r.Entries, storedEntry{list[0].Path, list[0].Value, list[0].Stamp})
		}
		_ = enc.Encode(r) // it cannot fail for these types
	}
	return text.Bytes()
}
