package ops

import (
	"context"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/storage/archive"
)

// PlainTextHazard returns the hazard of a new backup target without a key, if the user has not chosen that. n is the
// result of Writable, which has refused such a bucket already.
//
// Consent accepts only this hazard. Unlike --no-encryption, it never turns the encryption of a target off.
func (t ArchiveTarget) PlainTextHazard(ctx context.Context, s *control.Session, n archive.Named) control.Hazard {
	isChosen := n.Key != "" || t.NoEncryption || n.Revision != ""
	if isChosen || isInUse(ctx, s, n.Address) {
		return control.Hazard{}
	}
	return control.Hazard{
		Effects:  control.Effect("the new backup target %s would get the data without encryption", n.Address),
		Question: "Store plain text there?",
		Remedy:   "give --key FILE, which marsadm archive key DIR makes, or --no-encryption",
		Code:     refusal.Precondition,
	}
}

// isInUse reports whether a directory is no new target for plain text. The directory itself comes last, because it can
// be slow or not mounted.
func isInUse(ctx context.Context, s *control.Session, dir string) bool {
	return hasPlainName(s, dir) || isWrittenBy(s, dir) || hasOnlyPlainText(ctx, s, dir)
}

// hasPlainName reports whether a named target of this node stands for a directory, without a key.
func hasPlainName(s *control.Session, dir string) bool {
	targets := targetsOf(s)
	return slices.ContainsFunc(targets.Names(), func(name string) bool {
		named, err := targets.Read(name)
		return err == nil && named.Address == dir && named.Key == ""
	})
}

// isWrittenBy reports whether this member has an archive or a backup in a directory. If that is encrypted, marsd
// demands the key.
func isWrittenBy(s *control.Session, dir string) bool {
	if s.Res == "" {
		return false
	}
	return slices.ContainsFunc(s.Status().Archives(s.Node), func(a status.ArchiveReport) bool { return a.Target == dir })
}

// hasOnlyPlainText reports whether any node has stored recovery points in a directory, and none with a key.
func hasOnlyPlainText(ctx context.Context, s *control.Session, dir string) bool {
	target, _, err := archive.Access{}.Open(dir, s.Env.FS, s.Env.Now)
	if err != nil {
		return false
	}
	defer target.Close()
	plain, err := archive.IsPlainText(ctx, target)
	return err == nil && plain
}
