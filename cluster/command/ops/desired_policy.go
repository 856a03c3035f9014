package ops

import (
	"cmp"
	"context"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// SetWantedRetention stores the desired retention; the zero value removes it. A shorter one needs Force, which also applies
// it to this node if marsd may not.
func SetWantedRetention(ctx context.Context, s *control.Session, p schema.RetentionPolicy) error {
	if err := policy.CheckRetention(p); err != nil {
		return err
	}
	next := policy.Wanted(s.Tree, s.Res)
	next.Retention = p
	return setPolicy(s, policy.Retention, next, change.Set(schema.WantedRetention.Of(s.Res).To(p)), func(own policy.Member) error {
		if own.Has(policy.Archive) {
			p = cmp.Or(p, policy.Queue)
		}
		return SetRetention(ctx, s.On(s.Node), p)
	})
}

// SetWantedArchive stores the desired archive, by the same rules as SetWantedRetention.
func SetWantedArchive(ctx context.Context, s *control.Session, w schema.ArchiveWish) error {
	next := policy.Wanted(s.Tree, s.Res)
	if err := policy.CheckArchive(w); err != nil {
		return err
	} else if err := policy.CheckTarget(s.Tree, w); err != nil && next.Archive != policy.WithInterval(w) {
		return err
	}
	next.Archive = policy.WithInterval(w)
	return setPolicy(s, policy.Archive, next, change.Set(schema.WantedArchive.Of(s.Res).To(w)), func(own policy.Member) error {
		local := s.On(s.Node)
		if next.Has(policy.Archive) {
			local.Force = false // it would store a full image, and accept a missing mount
			return setNamedTarget(ctx, local, next.Archive, job.ArchiveChoices{Shorten: true})
		}
		err := StopArchive(ctx, local, schema.Archived.Of(s.Res, s.Node).Get(s.Tree).Target)
		if err != nil || next.Has(policy.Retention) || own.Protected || own.Retention != policy.Queue || own.Taken.Retention != policy.Queue {
			return err
		}
		return SetRetention(ctx, local, schema.RetentionPolicy{}) // marsd has begun it for the archive
	})
}

// setPolicy stores a policy. conform applies it to this node.
func setPolicy(s *control.Session, k policy.Kind, next policy.Settings, store change.Op, conform func(own policy.Member) error) error {
	res := rules.ReadPolicies(s.Status())
	if !next.Covers(k, res.Wanted) && !s.Force {
		return refusal.WouldLoseData.New("--force sets it anyway; options that are left out are reset",
			"this shortens or removes the desired %s %s", k, res.Wanted.Words(k))
	}
	var batch []change.Op
	if !next.Has(k) {
		batch = rules.DeleteAll(s.Tree, store.Path)
	} else if next != res.Wanted {
		batch = append(change.Mkdirs(schema.ResourceDefaultsDir.Of(s.Res)), store)
	}
	if len(batch) > 0 {
		if err := s.Quietly().Apply(append(batch, rules.DeleteAll(s.Tree, policy.Ended(k, s.Res).Path)...)); err != nil {
			return err
		}
		s.Done("the desired %s of %s is %s", k, s.Res, next.Words(k))
	}
	res.Wanted = next
	for _, m := range res.Differing(k) {
		if m.Host != s.Node || !s.Force {
			s.Warn("%s keeps the %s %s until you run there: marsadm set-%[2]s-wish %[4]s %s --force",
				m.Host, k, m.Words(k), s.Res, input.ShellWords(strings.Fields(next.Words(k))...))
		} else if s.DryRun { // the checks of conform need the stored policy
			s.Summarize("set the desired %s of %s to %s, and replace %s on %s", k, s.Res, next.Words(k), m.Words(k), m.Host)
		} else if err := conform(m); err != nil {
			return err
		}
	}
	return nil
}
