package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// targetsOf returns the named backup targets of this node. It needs no tree.
func targetsOf(s *control.Session) archive.Targets {
	secret, _ := SecretSource(s)
	node, _ := control.NodeName(s.Env, s.Node) // a machine without a name has no targets
	return archive.Targets{FS: s.Env.FS, Dir: filepath.Dir(cmp.Or(secret, control.DefaultSecret)), Node: node}
}

// lookUp returns the named target that a word means. For an address it returns only that, with no Revision.
func lookUp(s *control.Session, word string) (archive.Named, error) {
	n, err := targetsOf(s).Read(word)
	switch {
	case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission):
		return n, err
	case s.Tree != nil && symlinktree.ValidName(word) == nil && policy.Addresses(s.Tree, word) != nil:
		return n, errNoTarget(s, word)
	}
	if n.Address, err = store.ParseTarget(word); err != nil {
		return n, refusal.Usage("%v", err)
	}
	return n, nil
}

// address returns the address of a target, or "" if resolve fails.
func (t ArchiveTarget) address(s *control.Session) string {
	n, _ := lookUp(s, t.Name)
	return n.Address
}

func errNoTarget(s *control.Session, name string) error {
	return refusal.NotFound.New(fmt.Sprintf("marsadm set-target %s ADDRESS; a directory of that name is ./%[1]s", input.ShellWord(name)),
		"%s does not have the backup target %s", s.Node, name)
}

// Named returns the address of a target, and the secrets that marsd gets for writing. It needs no tree.
func (t ArchiveTarget) Named(s *control.Session) (archive.Named, error) {
	n, key, err := t.resolve(s)
	n.Key = key.WriterText()
	if err != nil {
		return n, err
	}
	lacksKey := n.Key == "" && n.Revision == "" && !t.NoEncryption
	if store.IsS3(n.Address) && lacksKey {
		return n, &refusal.UsageError{Reason: "a bucket needs --key FILE, or --no-encryption", Hint: "marsadm archive key DIR makes a key"}
	}
	if t.MaxLock == nil {
		return n, nil
	}
	n.MaxLock = *t.MaxLock
	inRange := n.MaxLock >= time.Hour && n.MaxLock <= schema.MaxKeep
	if n.MaxLock != 0 && (!inRange || !store.IsS3(n.Address)) {
		return n, refusal.Usage("--max-lock is for a bucket, and takes from one hour to ten years, or 0")
	}
	return n, nil
}

// setNamedTarget sets the archive of this member to the values of the desired state.
func setNamedTarget(ctx context.Context, s *control.Session, w schema.ArchiveWish, c job.ArchiveChoices) error {
	if !slices.Contains(targetsOf(s).Names(), w.Target) {
		return errNoTarget(s, w.Target)
	}
	p := schema.ArchiveRetention{Keep: policy.Span(w.Keep), Daily: w.Daily, Lock: policy.Span(w.Lock)}
	return StartArchive(ctx, s, ArchiveTarget{Name: w.Target, ArchiveChoices: c}, p, policy.Span(w.Interval))
}

// SetTarget gives a backup target a name on this node; one without an address removes the name. marsd applies a change
// to the archives that it writes under that name.
func SetTarget(ctx context.Context, s *control.Session, name string, t ArchiveTarget) error {
	if err := symlinktree.ValidName(name); err != nil {
		return refusal.Usage("the name of a backup target has only letters, digits, '_' and '-', and is no reserved word")
	} else if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can set its backup targets", s.Host)
	}
	users := lists.Filter(status.ResourcesOf(s.Tree, s.Node), func(r string) bool {
		return schema.Archived.Of(symlinktree.Resource(r), s.Node).Get(s.Tree).Name == name
	})
	if t.Name == "" {
		return removeTarget(s, name, users)
	}
	old, _ := targetsOf(s).Read(name) // a damaged file is replaced
	n, err := t.Writable(ctx, s)
	switch {
	case err != nil:
		return err
	case old.Key != "" && n.Key == "" && !t.NoEncryption:
		return refusal.New("give --key FILE, or --no-encryption to go on without it", "the target %s is encrypted", name)
	case len(users) > 0 && (n.Address != old.Address || n.Key != old.Key) && !s.Force:
		return refusal.InUse.New("--force sets it anyway", "with another address or key, these archives begin again with a full image: %s", rules.Words(users))
	case t.Create:
		n.Identities = nil // a name given instead of the address has brought its own
	case n.Address == old.Address && !s.Force:
		n.Identities = old.Identities
	}
	if err := s.RequireConsent(t.PlainTextHazard(ctx, s, n)); err != nil {
		return err
	}
	if t.MaxLock == nil && n.Address == old.Address {
		n.MaxLock = old.MaxLock
	}
	samePlace := n.Address == old.Address && !t.Create
	n.Unshared = t.Unshared || (old.Unshared && samePlace)
	sameOptions := n.MaxLock == old.MaxLock && n.Unshared == old.Unshared
	if n.Address != old.Address || n.Access != old.Access || !sameOptions {
		s.Summarize("let the target %s of %s be %s", name, s.Node, n.Address)
	}
	if s.DryRun {
		return nil
	} else if err := s.Announce("store the target " + name); err != nil {
		return err
	}
	return StoreTarget(ctx, s, name, n, "--create writes there anyway")
}

// StoreTarget stores and publishes a named target. hint is the advice if the address has none of its identities.
func StoreTarget(ctx context.Context, s *control.Session, name string, n archive.Named, hint string) (err error) {
	if n, err = targetsOf(s).Store(ctx, name, n, s.Env.Now); errors.Is(err, store.ErrNoArchive) {
		return refusal.New(hint, "%v", err)
	} else if err != nil {
		return err
	}
	warnEarlyUnmount(s, n.Address)
	warnOtherPlace(s, name, n.State())
	s.Done("the target %s of %s is %s", name, s.Node, n.Address)
	return s.Apply(append(change.Mkdirs(schema.HostStatusDir.Of(s.Node)), change.Set(schema.Target.Of(s.Node, name).To(n.State()))))
}

// warnOtherPlace names the nodes that have another directory or server under the name of a target.
func warnOtherPlace(s *control.Session, name string, own schema.TargetState) {
	others := lists.Filter(rules.PeersOf(s.Tree, "", s.Node), func(host string) bool {
		return policy.TargetsDiffer(own, schema.Target.Of(host, name).Get(s.Tree))
	})
	if len(others) > 0 {
		s.Warn("%s is another directory or server than the target %s of %s, perhaps because a mount is missing; "+
			"a restore from one of them lacks the archives in the other. If that is intended, add --unshared", own.Address, name, rules.Words(others))
	}
}

func removeTarget(s *control.Session, name string, users []string) error {
	if len(users) > 0 {
		return refusal.InUse.New("marsadm set-archive RES off stops an archive", "%s archives there: %s", s.Node, rules.Words(users))
	}
	if err := s.Apply(rules.DeleteAll(s.Tree, schema.Target.Of(s.Node, name).Path)); err != nil || s.DryRun {
		return err
	}
	if err := targetsOf(s).Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.Done("%s has no target %s; the stored recovery points stay", s.Node, name)
	return nil
}

// targetHasKey reports whether this node has a named target with a key.
func targetHasKey(s *control.Session, target string) bool {
	named, err := targetsOf(s).Read(target)
	return err == nil && named.Key != ""
}
