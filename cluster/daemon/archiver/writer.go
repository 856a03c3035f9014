package archiver

import (
	"context"
	"errors"
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
)

// writer uploads the objects of one chain to a backup target. It belongs to one goroutine.
type writer struct {
	*Archiver
	target
	store store.Store
	key   archive.Key

	levels    []archive.Level // up to Step
	parts     archive.Tiling  // of Pending
	unchanged *archive.Union  // the ranges that Pending has beside its changes; nil: they are not read yet
	slow      bool            // the last round has taken long

	sound    *archive.Name         // the newest recovery point without a known fault, which can be zero; nil: nothing was listed
	facts    archive.Facts         // of the newest note
	noted    bool                  // the target has that note
	failed   bool                  // an upload has failed, so the target may be another one now
	objects  int                   // in the target: those of the last listing, and the uploads since
	uploaded int64                 // bytes
	meter    wording.ProgressMeter // of Pending
	usage    usage                 // of the last listing
}

// newWriter returns the writer for a target. A target that is new, or has another key, gets a new chain.
func (a *Archiver) newWriter(t target, access archive.Access) (w *writer, err error) {
	w = &writer{Archiver: a, target: t}
	if w.store, w.key, err = access.Open(t.Target, a.r.FS, a.cfg.Now); err != nil {
		return nil, err
	}
	if t.Key != w.key.Fingerprint() {
		if t.Chain != "" {
			t.Former = t.chains()
		}
		w.target = target{settings: t.settings, Secret: t.Secret, Backup: t.Backup, Key: w.key.Fingerprint(), Chain: archive.NewChainName(a.r.Node, w.key)}
		w.Verified, w.Scrubbed = a.verdict().Order, a.cfg.Now()
	}
	if w.Dir == "" {
		w.Dir = archive.ResourceDir(string(a.r.Res), schema.UUID.Get(a.r.Tree))
	}
	return w, nil
}

func (w *writer) save() error {
	return w.saveTargets(func(t target) bool { return t.Target == w.Target }, w.target)
}

func (w *writer) newID() string {
	w.Number++
	return archive.NewID(w.Number)
}

func (t *target) chainDir() string { return t.Dir + "/" + t.Chain }

// chains returns the chains of this archive. Others of this host can belong to an earlier resource of the same name.
func (t *target) chains() []string { return append([]string{t.Chain}, t.Former...) }

// list lists the target, and forgets what that has lost. So the next objects need only objects that exist.
func (w *writer) list(ctx context.Context) (*archive.Archive, error) {
	if err := w.bind(ctx, w.Identities); err != nil {
		return nil, err
	}
	a, err := archive.Open(ctx, w.store, w.Dir, w.key, time.Time{})
	if err != nil {
		return nil, err
	}
	w.objects = a.Objects
	c := a.Chain(w.Chain)
	w.usage = usage{byHost: a.BytesByHost(), own: c.Bytes(), restorable: len(c.Spans()) > 0}
	if err := w.forgetLosses(ctx, c); err != nil {
		return nil, err
	} else if err := w.avoidFaults(ctx, a, c); err != nil {
		return nil, err
	}
	parts, err := c.StoredParts(ctx, w.Pending.ID)
	if err != nil {
		return nil, err
	}
	if parts.End() < w.parts.End() {
		w.unchanged = nil
	}
	facts, factsErr := c.Facts(ctx)
	w.noted = factsErr == nil
	if w.noted {
		w.facts = facts
	} else if _, faulty := errors.AsType[*archive.ObjectError](factsErr); !faulty {
		err = factsErr
	}
	w.Number = max(w.Number, c.LastNumber())
	w.parts = parts
	return a, err
}

// reach returns the oldest recovery point of some chains, and the time since which they have each write.
func reach(spans []archive.Span, chains []string) (oldest, from time.Time) {
	var last archive.Span
	for _, s := range spans {
		switch {
		case !slices.Contains(chains, s.Chain.Name):
			continue
		case oldest.IsZero():
			oldest, from = s.From.Time, s.From.Time
		case s.From.Time.After(last.To.Time) && s.From.At != last.To.At:
			from = s.From.Time
		case s.To.Time.Before(last.To.Time):
			continue
		}
		last = s
	}
	return oldest, from
}

// lockMargin is by how much locks are longer than configured. They are extended after half of that.
func (w *writer) lockMargin() time.Duration { return min(w.Policy.Lock/4, 14*day) }

func (w *writer) lockedUntil() time.Time {
	if w.Policy.Lock == 0 {
		return time.Time{}
	}
	return w.cfg.Now().Add(w.Policy.Lock + w.lockMargin())
}

// put stores an object, and sets the hash in its name.
func (w *writer) put(ctx context.Context, b *archive.Builder, name *archive.Name, h archive.Header) error {
	if err := w.checkRoom(1); err != nil && name.Kind != archive.Note { // the policy in a note can make room
		return err
	}
	dir := w.chainDir()
	data, err := b.Finish(dir, name, h)
	if err == nil {
		err = w.store.Put(ctx, dir+"/"+name.String(), data, w.lockedUntil())
	}
	if err != nil {
		w.failed = true
		return err
	}
	w.uploaded += int64(len(data))
	w.objects++
	return nil
}

func (s state) name(kind archive.Kind, parent string) archive.Name {
	return archive.Name{State: s.ID, Kind: kind, Parent: parent, Time: s.Time, At: s.At}
}

// header returns the header for an object of a state.
func (w *writer) header(s state) archive.Header {
	h := archive.Header{Layout: s.Layout.String(), BlockSizes: make(map[string]int64)}
	for _, v := range s.Layout.Volumes() {
		link := schema.BlockSize.Of(w.r.Res)
		if v.Name != volume.First {
			link = schema.VolumeBlockSize.Of(w.r.Res, v.Name)
		}
		if size := link.Get(w.r.Tree); size > 0 {
			h.BlockSizes[v.Name] = size
		}
	}
	return h
}
