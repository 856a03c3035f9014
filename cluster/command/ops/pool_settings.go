package ops

import (
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// planSettings returns the links that give the new replica of a move the settings of the old one, and names what cannot
// follow.
func planSettings(s *control.Session, m rules.Move) []change.Op {
	in := rules.PlanMovedSettings(s.Status(), m, s.Force)
	if s.DryRun && in.Copied != nil {
		s.Plan("would give %s these settings of %s: %s", m.To, m.From, setting.List(in.Copied))
	}
	warnLeft(s, in.Left, m.From, m.To)
	for _, host := range symlinktree.Members(s.Tree, s.Res) {
		if host != m.From && slices.Contains(schema.PreferredSources.Of(s.Res, host).Get(s.Tree), m.From) {
			s.Warn("%s prefers %s as a source of %s; %s changes that", host, m.From, s.Res, setting.PreferredSources.Row.Command)
		}
	}
	return in.Batch
}

func warnLeft(s *control.Session, left []setting.Value, from, to string) {
	if left != nil {
		s.Warn("%s does not get these settings of %s on %s: %s", to, s.Res, from, setting.List(left))
	}
}

// warnReplaced names the settings that the replacement of the copy on host has not got.
func warnReplaced(s *control.Session, host string) {
	for _, replica := range schema.Placed.Of(s.Res).Get(s.Tree).Replicas {
		if replica.Inherits == host {
			in := rules.PlanReplacedSettings(s.Status(), replica)
			warnLeft(s, append(in.Left, in.Copied...), host, replica.Host)
		}
	}
}

// tellUncloned names the settings of the session's resource that a clone does not get.
func tellUncloned(s *control.Session, clone symlinktree.Resource) {
	if left := rules.PlanClonedSettings(s.Status(), clone).Left; left != nil {
		s.Inform("%s does not get these settings of %s: %s", clone, s.Res, setting.List(left))
	}
}

// tellUnrestored names the settings that a restore leaves out, unless the caller sets them.
func tellUnrestored(s *control.Session, q pool.Request) {
	if q.Unconfigured != "" {
		return
	}
	var keys []string
	for _, row := range setting.Rows() {
		if row.Fates.Restore == setting.Named {
			keys = append(keys, row.Key)
		}
	}
	s.Inform("these settings are not restored: %s", strings.Join(keys, ", "))
}
