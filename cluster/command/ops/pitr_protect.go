package ops

import (
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// SetProtection sets whether this node protects its recovery window and its snapshots against all requests of other
// nodes.
func SetProtection(ctx context.Context, s *control.Session, on bool) error {
	if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can set its protection", s.Host)
	}
	switch retention := setting.Retention.InForce(s.Tree, s.Res, s.Host); {
	case !on:
		if err := confirmUnprotect(s); err != nil {
			return err
		}
	case rules.CheckNotPrimary(s.Tree, s.Res, s.Host, false) != nil:
		return refusal.New("protect the recovery window on a secondary",
			"%s is primary, and a primary deletes its recovery window when its log needs the space", s.Host)
	case retention.Keep == 0 || retention.MaxSize != 0:
		return refusal.New(fmt.Sprintf("marsadm set-retention %s 7d", s.Res),
			"it needs a retention without --max-size: otherwise a full resync or many writes delete the recovery window")
	}
	batch := append(change.Mkdirs(schema.MemberLocalDir.Of(s.Res, s.Host)), change.Set(schema.Protect.Of(s.Res, s.Host).To(on)))
	if link := schema.LastCopy.Of(s.Res, s.Host); on && link.Exists(s.Tree) && !trust.KeepsDeleted(s.Tree, s.Res, s.Host) {
		batch = slices.Insert(batch, 0, change.Unlink(link.Path)) // of an earlier protection
	}
	if err := s.Apply(batch); err != nil {
		return err
	}
	if !s.NoWait && s.DaemonRuns() {
		shown := schema.Protected.Of(s.Res, s.Host)
		err := s.Await(ctx, s.Where(), "marsd knows it", []string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path},
			func(t *symlinktree.Snapshot) (bool, string) {
				return shown.Get(t) == on, "marsd has not read it yet"
			})
		if err != nil && (on ||
			schema.Disk.Of(s.Res, s.Host).Exists(s.Tree)) { // else it has followed a request to leave
			return err
		}
	}
	if on {
		s.Done("%s protects its recovery window and its snapshots of %s against other nodes", s.Host, s.Res)
	} else {
		s.Done("%s accepts all requests of other nodes for %s", s.Host, s.Res)
	}
	return nil
}

// confirmUnprotect needs consent if the protection holds back a request of another node, which takes effect without it.
func confirmUnprotect(s *control.Session) error {
	hazard := control.Hazard{
		Question: "End the protection?",
		Remedy:   fmt.Sprintf("copy what you need first: marsadm timeline %s lists the recovery points, and marsadm snapshot opens them", s.Res),
	}
	threat := message.Of(s.Res, s.Host).Get(s.Tree, message.KeyProtected)
	switch {
	case trust.KeepsDeleted(s.Tree, s.Res, s.Host):
		hazard.Effects = control.Effect("%s was deleted on the other nodes, so %s deletes its last copy, with its snapshots, "+
			"its recovery window and its disks in pools", s.Res, s.Host)
	case trust.KeepsRemoved(s.Tree, s.Res, s.Host):
		hazard.Effects = control.Effect("another node has removed %s from %s, so it deletes its snapshots and its recovery window",
			s.Host, s.Res)
	case threat.Text != "":
		hazard.Effects = control.Effect("%s can lose recovery points of %s, because %s",
			s.Host, s.Res, threat.Reason.Arg(message.Cause))
	}
	return s.RequireConsent(hazard)
}

// checkNotDeleted refuses to change the protected last copy of a deleted resource.
func checkNotDeleted(s *control.Session) error {
	if _, err := s.Tree.Rescan(schema.MemberLocalDir.Of(s.Res, s.Node).Path); err != nil || !trust.KeepsDeleted(s.Tree, s.Res, s.Host) {
		return err
	}
	return refusal.WouldLoseData.New(fmt.Sprintf("marsadm why %s", s.Res), "it was deleted, and %s protects its last copy", s.Host)
}

// checkOrderable refuses to change the replica of another host that protects its recovery window. It also refuses for a
// protected replica to which no member sends data: its resync would never finish, and its recovery window cannot be
// opened meanwhile.
func checkOrderable(s *control.Session) error {
	if err := checkNotDeleted(s); err != nil {
		return err
	}
	if trust.KeepsRemoved(s.Tree, s.Res, s.Host) {
		return refusal.WouldLoseData.New(fmt.Sprintf("marsadm why %s", s.Res),
			"another node has removed %s from it, so %[1]s gets no data, and only protects its recovery window", s.Host)
	}
	if s.Host == s.Node {
		return nil
	}
	return rules.CheckUnprotected(s.Tree, s.Res, s.Host, "let other nodes change its replica")
}
