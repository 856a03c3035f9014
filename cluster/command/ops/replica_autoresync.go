package ops

import (
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// SetAutoResync sets whether marsd resyncs a replica that cannot follow the log any more.
func SetAutoResync(s *control.Session, on bool) error {
	replaces := pool.GracePeriod(s.Tree, s.Res) > 0
	if !on && replaces {
		s.Warn("marsd still resyncs the outdated copies of %s, because it has --replace-after (marsadm set-copies)", s.Res)
	}
	return s.Apply([]change.Op{change.Set(schema.AutoResync.Of(s.Res).To(on))})
}

// stopSparing lets the paused resyncs of the session's host, or of all members, continue even if that deletes their
// pre-resync snapshots.
func stopSparing(s *control.Session, global bool) error {
	hosts := []string{s.Host}
	if global {
		hosts = symlinktree.Members(s.Tree, s.Res)
	}
	hazard := control.Hazard{Question: "Resume the resync?", Remedy: "make room for the snapshot, and the resync continues by itself"}
	var batch []change.Op
	for _, host := range hosts {
		if member.SyncPauses(s.Tree, s.Res, host) {
			hazard.Effects = append(hazard.Effects,
				fmt.Sprintf("the resync of %s on %s goes on, and can delete its snapshots and its pre-resync snapshot", s.Res, host))
			batch = append(batch, rules.DeleteAll(s.Tree, schema.SpareKeptState.Of(s.Res, host).Path)...)
		}
	}
	if err := s.RequireConsent(hazard); err != nil || len(batch) == 0 {
		return err
	}
	return s.Apply(batch)
}
