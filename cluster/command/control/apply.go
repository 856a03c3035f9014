package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// Apply performs a batch in sequence, and then triggers marsd.
func (s *Session) Apply(batch []change.Op) error {
	if len(batch) == 0 {
		return nil
	}
	if err := s.CheckLocalRelease(); err != nil {
		return err
	}
	if err := rules.CheckAuthority(s.Tree, s.Node, batch); err != nil && s.Command != "cron" { // it cleans up each tree
		if !s.Force {
			return err
		}
		s.Warn("%v: the change stays on this node", err)
	}
	changes := lists.Map(batch, func(o change.Op) string { return o.Describe(s.Tree.Root()) })
	if !s.DryRun && !s.undoing {
		if err := s.Observer.Confirm(changes); err != nil {
			return err
		}
	}
	s.ChangeSet.Record(s.Tree, batch)
	s.beginRecord(batch)
	code, ordered := 1, 0
	for i, o := range batch {
		if p := schema.Find(o.Path); p.Row == schema.Primary.Row || p.Dir == schema.OrdersDir.Row || p.Dir == schema.AddressDir.Row {
			code = 2
		}
		s.Observer.Notify(s, Changing, changes[i])
		if s.DryRun || i < ordered {
			continue
		}
		var err error
		if order := rules.OrderFor(s.Tree, s.Node, batch[i:]); order.Links != nil {
			ordered, err = i+len(order.Links), s.order(order)
		} else {
			err = s.perform(o)
		}
		if err != nil {
			return s.explainWrite(err)
		}
	}
	if err := s.syncDirs(batch); err != nil || s.quiet {
		return err
	}
	return s.triggerFor(code, batch)
}

// order asks another node to set links that it owns, and waits until they have come back from there. A batch must not
// stop half way, so only the timeout ends the wait.
func (s *Session) order(o rules.Order) error {
	if err := rules.CheckUnprotected(s.Tree, o.Res, o.Host, "let other nodes change its replica"); err != nil {
		return err
	}
	link := schema.LinkOrder.Of(o.Res, o.Host)
	touchErr := s.Tree.Touch(link.To(o.Links))
	triggerErr := s.Trigger(1)
	if err := cmp.Or(touchErr, triggerErr); err != nil {
		return err
	}
	given := link.Read(s.Tree).Stamp
	err := s.Await(context.Background(), s.Where(), o.Host+" has set its links", []string{o.Res.Dir(), path.Dir(link.Path)},
		func(t *symlinktree.Snapshot) (bool, string) {
			for _, l := range o.Links {
				if e, _ := t.Entry(l.Path); e.Stamp < given {
					return false, l.Path + " is unchanged"
				}
			}
			return true, ""
		})
	for _, l := range o.Links {
		if now, _ := s.Tree.Get(l.Path); err == nil && now != l.Value { // a marsd that has just started keeps its position
			err = refusal.New("repeat the command, or run it on "+o.Host, "%s has kept its value of %s", o.Host, l.Path)
		}
	}
	return errors.Join(err, s.Tree.Delete(link.Path))
}

// explainWrite replaces the error of a write by the fault of the tree, if one is known: "no space left on device" also
// stands for a lack of inodes.
func (s *Session) explainWrite(err error) error {
	if message.IsTreeFault(err) {
		return cmp.Or(rules.CheckWritable(s.Status(), s.Node), err)
	}
	return err
}

// syncDirs makes a batch durable: what was reported as done survives a power failure.
func (s *Session) syncDirs(batch []change.Op) error {
	if s.DryRun {
		return nil
	}
	done := make(map[string]bool)
	for _, o := range batch {
		if dir := strings.TrimSuffix(filepath.Dir(o.Path), "."); o.Kind <= change.KindDelete && !done[dir] {
			done[dir] = true
			if err := s.Tree.SyncDir(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Session) perform(o change.Op) error {
	if s.backdating.appliesTo(o) {
		return s.backdating.perform(s.Tree, o)
	}
	abs := filepath.Join(s.Tree.Root(), o.Path)
	switch o.Kind {
	case change.KindSet:
		return s.Tree.Touch(o.Path, o.Value)
	case change.KindSetAt:
		return s.Tree.SetAt(o.Path, o.Value, o.Stamp)
	case change.KindDelete:
		return s.Tree.Delete(o.Path)
	case change.KindUnlink:
		return s.Tree.Unlink(o.Path)
	case change.KindRemove:
		return s.Env.FS.Remove(abs)
	case change.KindMkdir:
		return s.MakeDir(o.Path)
	case change.KindRmdir:
		// A directory that is not empty stays.
		if err := s.Tree.RemoveDir(o.Path); err != nil {
			s.Detail("leave directory %s: %v", o.Path, err)
		}
		return nil
	case change.KindNextLog:
		return s.makeNextLog(o.Path, abs)
	}
	return s.makeLog(o.Path, abs)
}

// MakeDir makes a directory and its parents. The original replaces an empty directory by a tombstone: MakeDir removes
// that.
func (s *Session) MakeDir(rel string) error {
	abs := s.Tree.Root()
	for part := range strings.SplitSeq(rel, "/") {
		abs = filepath.Join(abs, part)
		st, err := s.Env.FS.Lstat(abs)
		if err == nil && st.Mode()&fs.ModeSymlink != 0 {
			if v, err := s.Env.FS.Readlink(abs); err == nil && v == symlinktree.Deleted {
				if err := s.Env.FS.Remove(abs); err != nil {
					return err
				}
			}
		}
		if err := s.Env.FS.Mkdir(abs, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// makeLog creates an empty logfile, and replaces a tombstone of that name.
func (s *Session) makeLog(rel, abs string) error {
	if err := s.MakeDir(filepath.Dir(rel)); err != nil {
		return err
	}
	if v, err := s.Env.FS.Readlink(abs); err == nil && v == symlinktree.Deleted {
		if err := s.Env.FS.Remove(abs); err != nil {
			return err
		}
	}
	f, err := s.Env.FS.OpenFile(abs, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("create logfile %s: %w", rel, err)
	}
	if err := f.Close(); err != nil {
		return err
	}
	return s.Env.FS.SyncDir(filepath.Dir(abs))
}

// makeNextLog is makeLog, but accepts a logfile that has appeared since the rotation was planned: marsd also rotates by
// itself.
func (s *Session) makeNextLog(rel, abs string) error {
	err := s.makeLog(rel, abs)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if found, statErr := s.Env.FS.Lstat(abs); statErr != nil || !found.Mode().IsRegular() {
		return err
	}
	return s.Env.FS.SyncDir(filepath.Dir(abs))
}

// Pull asks marsd for a complete exchange of trees with a host.
func (s *Session) Pull(host string) error {
	if s.DryRun {
		s.PlanStep("would ask %s for its whole tree", host)
		return nil
	}
	return s.Tree.Touch(schema.Pull.Of(s.Node).To(host))
}

// Exclusively calls run under a lock on a directory of the tree, so that the second of two conflicting marsadm commands
// reads what the first one has written.
func (s *Session) Exclusively(ctx context.Context, dir string, run func() error) error {
	if s.DryRun {
		return run()
	}
	unlock, err := s.LockDir(ctx, dir)
	if err != nil {
		return err
	}
	defer unlock()
	return run()
}

// LockDir waits for the lock of Exclusively, and then reads the tree again.
func (s *Session) LockDir(ctx context.Context, dir string) (unlock func(), err error) {
	path := filepath.Join(s.Tree.Root(), dir)
	unlock, err = vfs.TryLock(s.Env.FS, path)
	for errors.Is(err, vfs.ErrLocked) {
		if err := wait.Sleep(ctx, s.Env.Poll); err != nil {
			return nil, fmt.Errorf("another marsadm is changing %s: %w", path, err)
		}
		unlock, err = vfs.TryLock(s.Env.FS, path)
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	if _, err := s.Tree.Rescan(); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// Alone runs an operation that stops a replica to change its links, while no other one does so on this resource.
// Otherwise the second one would save switches that the first one has turned off and restore them, or change links of a
// disk that is open again.
func (s *Session) Alone(ctx context.Context, run func() error) error {
	return s.Exclusively(ctx, s.Res.Dir(), run)
}
