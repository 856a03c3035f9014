package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// WaitCluster waits until the peers of the resources, or all peers if there is none, have answered or are known to be
// dead. It returns the dead ones. With trees it fetches their whole trees.
func WaitCluster(ctx context.Context, s *control.Session, resources []string, trees bool) (dead []string, err error) {
	var peers []string
	if len(resources) == 0 {
		peers = rules.PeersOf(s.Tree, "", s.Node)
	}
	for _, res := range resources {
		if err := symlinktree.ValidName(res); err != nil {
			return nil, refusal.Usage("resource %q: %v", res, err)
		}
		if !rules.Exists(s.Tree, res) {
			s.FetchNews(ctx, []string{res})
		}
		if !rules.Exists(s.Tree, res) {
			return nil, refusal.NotFound.New("leave the resource out", "no resource %s is known here", res)
		}
		peers = append(peers, rules.PeersOf(s.Tree, res, s.Node)...)
	}
	slices.Sort(peers)
	peers = slices.Compact(peers)
	code := control.ExchangeChanges
	if trees {
		code = control.ExchangeTrees
		for _, p := range peers {
			if err := s.Pull(p); err != nil {
				return nil, err
			}
		}
	}
	dead, err = s.Ask(ctx, peers, strings.Join(resources, ","), code)
	for _, p := range dead {
		s.Warn("peer %s does not answer", p)
	}
	return dead, err
}

// WaitResource waits until a condition holds; see rules.ParseCondition.
func WaitResource(ctx context.Context, s *control.Session, condition string) error {
	c, err := rules.ParseCondition(condition)
	if err != nil {
		return err
	}
	if c.What != "device" { // a diskless client without a replica has nothing else
		if err := rules.CheckMember(s.Tree, s.Res, s.Host, rules.Access{}, s.Force); err != nil {
			return err
		}
	}
	needsRole := c.What == "device" && c.Wanted && !remote.IsDisklessClient(s.Tree, s.Res, s.Host)
	if p := schema.Primary.Of(s.Res).Get(s.Tree); needsRole && p != s.Host {
		hint := fmt.Sprintf("designate a primary: marsadm primary %s", s.Res)
		if status.IsMember(s.Tree, string(s.Res), p) {
			hint = fmt.Sprintf("on %s: marsadm wait-resource %s is-device", p, s.Res)
		}
		return refusal.New(hint, "the device appears only on the primary %s, not on %s", rules.OrMissing(p), s.Host)
	} else if needsRole {
		s = whileDesignated(s)
	}
	met := func(t *symlinktree.Snapshot) (bool, string) { return c.Met(t, s.Res, s.Host) }
	if c.What == "consistent" {
		met = func(*symlinktree.Snapshot) (bool, string) { return IsConsistent(s, c.Wanted) }
	}
	if ok, _ := met(s.Tree.Snapshot()); !ok && c.State {
		if err := s.NeedDaemon(ctx); err != nil {
			return err
		}
	}
	dirs := []string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path, schema.TodoDir.Of(s.Res, s.Host).Path}
	if err := s.Await(ctx, s.Where(), c.Text, dirs, met); err != nil || c.What != "device" || !c.Wanted {
		return err
	}
	return awaitFuse(ctx, s)
}

// IsConsistent reports whether the consistency of the disk has the wanted value, and describes the present one.
func IsConsistent(s *control.Session, wanted bool) (bool, string) {
	now := s.Status().Consistent(s.Host, true)
	return now == wanted, "view-is-consistent is " + map[bool]string{false: "0", true: "1"}[now]
}

// WaitUnused waits until no client has the device open. The users of all remote attachments are clients of the primary.
func WaitUnused(ctx context.Context, s *control.Session) error {
	// The number of clients in the tree can be a second old. Ask marsd to count them now; without an answer, use the
	// old number.
	if _, err := s.Ask(ctx, []string{s.Host}, string(s.Res), control.ExchangeChanges); err != nil {
		if ctx.Err() != nil {
			return err
		}
		s.Detail("users of the device of %s on %s: %v", s.Res, s.Host, err)
	}
	if remote.IsDisklessClient(s.Tree, s.Res, s.Host) || len(remote.Attachments(s.Tree, s.Res)) > 0 {
		return s.AwaitChecked(ctx, "the device is not in use", func(t *symlinktree.Snapshot) (bool, string, error) {
			for _, o := range remote.Attachments(t, s.Res) {
				if o.State.OpenCount > 0 && o.State.Primary == s.Host {
					return false, "it has users on " + o.Host, nil
				}
			}
			users := schema.Opened.Of(s.Res, s.Host).Get(t).OpenCount + schema.OpenCount.Of(s.Res, s.Host).Get(t)
			return users == 0, "it has users on " + s.Host, nil
		})
	}
	return s.AwaitLinks(ctx, "the device is not in use", control.Reads(schema.OpenCount.Of(s.Res, s.Host), 0))
}
