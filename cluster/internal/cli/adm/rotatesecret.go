package adm

import (
	"context"
	"slices"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/admission/admissionops"
	"mars/cluster/internal/admission/oldsecret"
	"mars/cluster/internal/admission/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

func secretVerbs() []verb {
	return []verb{{
		name: "rotate-secret", args: "[status]",
		help: "change the cluster secret without an outage; status names the nodes that do not have the new one",
		about: "The first call adds a new secret to the file of this node; copy that to the others. " +
			"marsd removes the old one when all nodes have the new one; --force removes it now.",
		example: "marsadm rotate-secret",
		max:     1, run: rotateSecret,
	}}
}

// unlessUnwritable is about an older marsd, which shows two secrets for ever if it cannot write its file.
const unlessUnwritable = "But if the log of marsd there says that it cannot write the file, copy the file of this node there instead"

// rotateSecret adds a new secret to the one in use. marsd removes the old one when all nodes have the new one.
func rotateSecret(_ context.Context, s *session, args []string) error {
	if len(args) > 0 && args[0] != "status" {
		return refusal.Usage("unknown word %q", args[0])
	}
	if trust.IsBackup(s.Tree, s.Node) {
		return refusal.New("run it on a member", "%s is a backup node, and does not have the cluster secret", s.Node)
	}
	file, inline := admissionops.SecretSource(s.Session)
	if inline {
		return refusal.New("write the secret to a file, mode 0600, and name that in MARS_SECRET",
			"the cluster secret is in MARS_SECRET itself: marsd cannot follow a change")
	}
	list, err := transport.LoadSecrets(file)
	if err != nil {
		return refusal.New("copy it from a node of the cluster (mode 0600)", "%v", err)
	}
	newest := list[len(list)-1]
	var without []string // nodes that do not have the newest secret
	for _, host := range otherMembers(s) {
		known := schema.Secrets.Of(host).Get(s.Tree)
		if len(known) > 1 && slices.ContainsFunc(known, func(mark string) bool {
			return !slices.ContainsFunc(list, func(x transport.Secret) bool { return x.Mark() == mark })
		}) {
			hint := "copy " + file + " from " + host + " to this node and to all others"
			switch {
			case len(list) > 1 || !slices.Contains(known, newest.Mark()):
				return refusal.New(hint, "%s has begun a change of the secret as well: there can be only one", host)
			case len(args) > 0: // only one side has removed the old secret yet, or the new one has not come from there
				s.Done("%s still has two secrets. If that lasts for more than some seconds, a change was begun there: %s. %s", host, hint, unlessUnwritable)
				return nil
			}
			return refusal.New("wait some seconds. If that lasts, a change was begun there: "+hint+". "+unlessUnwritable,
				"%s still has two secrets", host)
		}
		if !slices.Contains(known, newest.Mark()) {
			without = append(without, host)
		}
	}
	stays := warnOldSecrets(s)
	switch {
	case len(list) > 1 && slices.Contains(stays, s.Node) && len(args) == 0 && !s.Force:
		return refusal.New("repair that first", "%s cannot write %s", s.Node, file)
	case len(stays) > 0 && len(args) > 0 && len(without) == 0 && (len(list) == 1 || slices.Contains(stays, s.Node)):
		s.Done("all nodes use the new secret; the old one is still stored on %s", rules.Words(stays))
	case len(list) == 1 && len(args) > 0 && len(without) > 0:
		s.Done("without the secret of %s: %s. Copy %s there, mode 0600", s.Node, rules.Words(without), file)
	case len(list) == 1 && len(args) > 0:
		s.Done("all nodes have the same secret")
	case len(list) == 1 && s.DryRun:
		s.Journal.NoteChange()
		s.Plan("would add a new secret to '%s'", file)
	case len(list) == 1:
		if err := transport.ReplaceSecrets(file, newest, transport.NewSecret()); err != nil {
			return refusal.Failed.New("make "+file+" and its directory writable, or run the command on another node", "%v", err)
		}
		s.Journal.NoteChange()
		s.Done("%s has a new secret beside the old one; both are valid. Next: copy that file, mode 0600, to %s. "+
			"The old secret ends when all nodes have the new one",
			file, rules.Words(otherMembers(s)))
	case s.Force:
		s.Journal.NoteChange()
		if s.DryRun {
			s.Plan("would remove the old secret from '%s'", file)
			return nil
		}
		if err := transport.ReplaceSecrets(file, newest); err != nil {
			return err
		}
		s.Done("the old secret is not valid any more on %s; do the same on the other nodes. Without the new one: %s",
			s.Node, rules.Words(without))
	case len(without) > 0:
		s.Done("without the new secret: %s. Copy %s there, mode 0600. For a node that is gone for good: "+
			"marsadm leave-cluster --host=HOST --force", rules.Words(without), file)
	default:
		s.Done("all nodes have the new secret; marsd removes the old one within seconds")
	}
	return nil
}

// warnOldSecrets warns of the nodes that cannot remove the old secret from their files, and returns them.
func warnOldSecrets(s *session) (hosts []string) {
	for _, h := range symlinktree.Hosts(s.Tree) {
		if file, cause := oldsecret.Read(s.Tree, h); file != "" {
			s.Warn("%s cannot remove the old secret from %s: %s. %s", h, file, cause, oldsecret.Repair)
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// otherMembers returns the other nodes that may have the cluster secret.
func otherMembers(s *session) []string {
	return slices.DeleteFunc(symlinktree.Hosts(s.Tree), func(h string) bool {
		return h == s.Node || trust.StandingOf(s.Tree, h) != trust.Member
	})
}
