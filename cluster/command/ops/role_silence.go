package ops

import (
	"context"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// deadAfter returns how long a member has to be unreachable before a failover takes it for dead: ten heartbeats, which
// is longer than a restart of marsd. If s.Window, the time after which a node counts as unreachable, is above its
// default, half of it counts instead, as in other operations.
func deadAfter(s *control.Session) time.Duration {
	if s.Window > status.DefaultWindow {
		return s.Window / 2
	}
	return 2 * status.FreshAge
}

// findSilent gets the latest links of the members of the resources, and returns the members that do not answer.
func findSilent(ctx context.Context, s *control.Session, list []FailoverOutcome) (silent []string, err error) {
	var members, names []string
	for _, x := range list {
		if !rules.Serves(s.Tree, x.Res, s.Host) {
			members = append(members, status.Members(s.Tree, string(x.Res))...)
		}
		names = append(names, string(x.Res))
	}
	slices.Sort(members)
	members = slices.DeleteFunc(slices.Compact(members), func(m string) bool { return m == s.Node })
	return FindSilent(ctx, s, members, strings.Join(names, ","), names)
}

// FindSilent asks other nodes for their latest links about a comma list of resources ("": all), and returns those that
// do not answer. failing lists the resources that are to fail over. It waits long enough for their primaries to
// restart.
func FindSilent(ctx context.Context, s *control.Session, members []string, about string, failing []string) (silent []string, err error) {
	limit := deadAfter(s)
	s = s.For("")
	s.Window = 2 * limit
	if s.DryRun {
		return listen(ctx, s, members, limit)
	}
	for {
		if silent, err = s.Ask(ctx, append(members, s.Node), about, control.ExchangeChanges); err != nil {
			return nil, err
		}
		// Ask does not wait long for a marsd that has shut down cleanly. A primary may only be restarting.
		var active []string // unreachable primaries that have not stepped down
		for _, res := range failing {
			r := symlinktree.Resource(res)
			if old := rules.OldPrimary(s.Tree, r); slices.Contains(silent, old) && !slices.Contains(active, old) && !rules.SteppedDown(s.Tree, r, old) {
				active = append(active, old)
			}
		}
		dead, err := listen(ctx, s, active, limit)
		if err != nil || len(dead) == len(active) {
			return silent, err
		}
	}
}

// listen waits until each host has sent a new heartbeat, or has been unreachable for limit. It returns the unreachable
// ones. It writes nothing, so it also works in a dry run.
func listen(ctx context.Context, s *control.Session, hosts []string, limit time.Duration) (silent []string, err error) {
	s = s.For("")
	s.DryRun = false
	dirs := lists.Map(hosts, func(h string) string { return schema.HostStatusDir.Of(h).Path })
	begin := s.Env.Clock()
	err = s.Await(ctx, s.Command+" on "+s.Node, "each member is heard, or has been unreachable for "+limit.String(), dirs,
		func(*symlinktree.Snapshot) (bool, string) {
			var undecided []string
			silent = silent[:0]
			c := s.Status()
			for _, h := range hosts {
				if k := c.Contact(h); !k.Heard || k.Silence >= limit {
					silent = append(silent, h)
				} else if k.Ended || k.Silence > s.Env.Clock().Sub(begin) {
					undecided = append(undecided, h)
				}
			}
			return len(undecided) == 0, "no answer from " + strings.Join(undecided, " ")
		})
	return silent, err
}

// watching returns a copy of the session whose waits end with errReplan when one of the needed hosts has become
// unreachable, or when the host dead is heard again. dead may be empty.
func watching(s *control.Session, needed []string, dead string) *control.Session {
	return s.Watching(func() error {
		for _, h := range append([]string{dead}, needed...) {
			if h == "" || h == s.Node {
				continue
			}
			if _, err := s.Tree.Rescan(schema.HostStatusDir.Of(h).Path); err != nil {
				return err
			}
			contact := s.Status().Contact(h)
			returned := h == dead && contact.Within(status.FreshAge)
			becameSilent := h != dead && contact.Silence >= deadAfter(s)
			if returned || becameSilent {
				return errReplan
			}
		}
		return nil
	})
}
