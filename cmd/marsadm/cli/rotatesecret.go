package cli

import (
	"context"
	"slices"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

func secretVerbs() []verb {
	return []verb{{
		name: "rotate-secret", args: "[status]",
		help: "change the cluster secret without an outage; status names the nodes that do not have the new one",
		about: "The first call adds a new secret to the secret file of this node; copy that file to the other nodes. " +
			"marsd removes the old one when all nodes have the new one; --force removes it now.",
		example: "marsadm rotate-secret",
		max:     1, run: rotateSecret,
	}}
}

// rotateSecret adds a new secret to the one in use. marsd removes the old one when all nodes have the new one.
func rotateSecret(_ context.Context, s *session, args []string) error {
	if len(args) > 0 && args[0] != "status" {
		return refusal.Usage("unknown word %q", args[0])
	}
	if trust.IsBackup(s.Tree, s.Node) {
		return refusal.New("run it on a member", "%s is a backup node, and does not have the cluster secret", s.Node)
	}
	file, inline := ops.SecretSource(s.Session)
	if inline {
		return refusal.New("write the secret to a file, mode 0600, and name that in MARS_SECRET",
			"the cluster secret is in MARS_SECRET itself: marsd cannot follow a change")
	}
	list, err := transport.LoadSecrets(file)
	if err != nil {
		return refusal.New("copy it from a node of the cluster (mode 0600)", "%v", err)
	}
	r := secretRotation{s: s, file: file, secrets: list, onlyStatus: len(args) > 0}
	for _, host := range otherMembers(s) {
		known := schema.Secrets.Of(host).Get(s.Tree)
		if len(known) > 1 && slices.ContainsFunc(known, r.isUnknown) {
			return r.reportOtherRotation(host, known)
		}
		if !slices.Contains(known, r.newest().Mark()) {
			r.without = append(r.without, host)
		}
	}
	return r.proceed()
}

// secretRotation is the state that one call of rotate-secret finds.
type secretRotation struct {
	s          *session
	file       string
	secrets    []transport.Secret // those in file, oldest first
	onlyStatus bool               // the command has the word status
	without    []string           // nodes that do not have the newest secret
}

func (r *secretRotation) newest() transport.Secret {
	return r.secrets[len(r.secrets)-1]
}

// isUnknown reports whether this node lacks the secret with that fingerprint.
func (r *secretRotation) isUnknown(mark string) bool {
	return !slices.ContainsFunc(r.secrets, func(x transport.Secret) bool { return x.Mark() == mark })
}

// reportOtherRotation stops the command because host has two secrets, and this node lacks one. known has their
// fingerprints.
func (r *secretRotation) reportOtherRotation(host string, known []string) error {
	hint := "copy " + r.file + " from " + host + " to this node and to all others"
	switch {
	case len(r.secrets) > 1 || !slices.Contains(known, r.newest().Mark()):
		return refusal.New(hint, "%s has begun a change of the secret as well: there can be only one", host)
	case r.onlyStatus: // only one side has removed the old secret yet, or the new one has not come from there
		r.s.Done("%s still has two secrets. If that lasts for more than some seconds, a change was begun there: %s", host, hint)
		return nil
	}
	return refusal.New("wait some seconds. If that lasts, a change was begun there: "+hint, "%s still has two secrets", host)
}

// proceed takes the next step of the rotation, or reports what it waits for.
func (r *secretRotation) proceed() error {
	s := r.s
	stays := warnOldSecrets(s)
	staysHere := slices.Contains(stays, s.Node)
	rotating := len(r.secrets) > 1
	onlyRemovalLeft := len(stays) > 0 && len(r.without) == 0 && (!rotating || staysHere)
	switch {
	case rotating && staysHere && !r.onlyStatus && !s.Force:
		return refusal.New("repair that first", "%s cannot write %s", s.Node, r.file)
	case r.onlyStatus && onlyRemovalLeft:
		s.Done("all nodes use the new secret; the old one is still stored on %s", rules.Words(stays))
	case !rotating && r.onlyStatus && len(r.without) > 0:
		s.Done("without the secret of %s: %s. Copy %s there, mode 0600", s.Node, rules.Words(r.without), r.file)
	case !rotating && r.onlyStatus:
		s.Done("all nodes have the same secret")
	case !rotating:
		return r.addNew()
	case s.Force && !r.onlyStatus:
		return r.removeOld()
	case len(r.without) > 0:
		s.Done("without the new secret: %s. Copy %s there, mode 0600. For a node that is gone for good: "+
			"marsadm leave-cluster --host=HOST --force", rules.Words(r.without), r.file)
	default:
		s.Done("all nodes have the new secret; marsd removes the old one within seconds")
	}
	return nil
}

// addNew begins a rotation.
func (r *secretRotation) addNew() error {
	s, file := r.s, r.file
	if s.DryRun {
		s.ChangeSet.NoteChange()
		s.Plan("would add a new secret to '%s'", file)
		return nil
	}
	if err := transport.ReplaceSecrets(file, r.newest(), transport.NewSecret()); err != nil {
		return refusal.Failed.New("make "+file+" and its directory writable, or run the command on another node", "%v", err)
	}
	s.ChangeSet.NoteChange()
	s.Done("%s has a new secret beside the old one; both are valid. Next: copy that file, mode 0600, to %s. The old "+
		"secret expires when all nodes have the new one",
		file, rules.Words(otherMembers(s)))
	return nil
}

// removeOld finishes the rotation on this node without waiting for the others.
func (r *secretRotation) removeOld() error {
	s, file := r.s, r.file
	s.ChangeSet.NoteChange()
	if s.DryRun {
		s.Plan("would remove the old secret from '%s'", file)
		return nil
	}
	if err := transport.ReplaceSecrets(file, r.newest()); err != nil {
		return err
	}
	s.Done("the old secret is not valid any more on %s; do the same on the other nodes. Without the new one: %s",
		s.Node, rules.Words(r.without))
	return nil
}

// warnOldSecrets warns of the nodes that cannot remove the old secret from their files, and returns them.
func warnOldSecrets(s *session) (hosts []string) {
	for _, h := range symlinktree.Hosts(s.Tree) {
		if file, cause := message.ReadOldSecret(s.Tree, h); file != "" {
			s.Warn("%s cannot remove the old secret from %s: %s. %s", h, file, cause, message.OldSecretRepair)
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
