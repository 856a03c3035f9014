package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/symlinktree"
)

// Archived returns the resources of the cluster that have an archive, or should have one.
func Archived(s *control.Session) []string {
	return slices.DeleteFunc(rules.Known(s.Tree), func(res string) bool {
		s := s.For(res)
		return len(archivers(s)) == 0 && !schema.WantedArchive.Of(s.Res).Exists(s.Tree) && !schema.EndedArchive.Of(s.Res).Exists(s.Tree)
	})
}

// AwaitArchive waits until a continuous archive has all writes up to now: that of this node, or else that of another member.
func AwaitArchive(ctx context.Context, s *control.Session) error {
	host, err := awaitArchiver(ctx, s)
	if err != nil {
		return err
	} else if err := checkHost(ctx, s); err != nil {
		return err
	}
	first := firstWriterBeside(s, host)
	stored, err := askWriter(ctx, s, host)
	if err != nil && first != "" && ctx.Err() == nil && refusal.CodeOf(err) != refusal.Timeout {
		host = first
		stored, err = askWriter(ctx, s, host)
	}
	if err != nil {
		return err
	}
	s.Reached(stored.At)
	s.Done("the archive has %s up to %s, %s", s.Res, stored.At, timeText(s, stored.Time))
	if stored.Stale != "" && (s.Status().Designated() != "" || !schema.Archived.Of(s.Res, host).Get(s.Tree).Current) {
		return refusal.New(whyHint(s), "the archive has all writes of %s, but can lack later ones: %s", host, stored.Stale)
	}
	return nil
}

// firstWriterBeside returns the member to ask if host stops its archive, as a second writer without a recovery point
// can. It returns "" if there is none.
func firstWriterBeside(s *control.Session, host string) string {
	res := rules.ReadPolicies(s.Status())
	second := *res.Member(host)
	if second.HasPointInTime {
		return ""
	}
	for _, first := range res.Relief(s.Tree, second).FirstWriters {
		if !s.Status().Silent(first) {
			return first
		}
	}
	return ""
}

// askWriter lets a member carry out job.ArchiveWait.
func askWriter(ctx context.Context, s *control.Session, host string) (job.ArchiveResult, error) {
	if host == s.Node || s.DryRun {
		return askArchiver(ctx, s, "the archive has all writes", job.ArchiveOrder{Action: job.ArchiveWait}, archive.Access{})
	}
	return askOther(ctx, s, host)
}

func whyHint(s *control.Session) string { return fmt.Sprintf("marsadm why %s", s.Res) }

// awaitArchiver returns the member to ask. It waits for one that has to begin.
func awaitArchiver(ctx context.Context, s *control.Session) (string, error) {
	wanted := policy.Wanted(s.Tree, s.Res).Has(policy.Archive)
	if wanted && !slices.Contains(archivers(s), s.Node) {
		var dirs []string
		for _, m := range rules.ReadPolicies(s.Status()).Members {
			dirs = append(dirs, schema.StatusDir.Of(s.Res, m.Host).Path, schema.HostStatusDir.Of(m.Host).Path)
		}
		err := s.Await(ctx, s.Where(), "a member begins the archive", append(dirs, s.Res.Dir()), func(t *symlinktree.Snapshot) (bool, string) {
			chosen := rules.ReadPolicies(s.Status()).Choose(policy.Archive)
			state := schema.Wishes.Of(s.Res, chosen).Get(t)
			return chosen == "" || state.NoRoom != "", cmp.Or(state.Problem, chosen+" is chosen")
		})
		if err != nil {
			return "", err
		}
	}
	hosts := archivers(s)
	i := slices.IndexFunc(hosts, func(h string) bool { return !s.Status().Silent(h) })
	switch {
	case slices.Contains(hosts, s.Node):
		return s.Node, nil
	case len(hosts) == 0 && wanted:
		return "", refusal.NotFound.New(whyHint(s), "no member archives %s", s.Res)
	case len(hosts) == 0:
		return "", refusal.NotFound.New(fmt.Sprintf("marsadm set-archive %s TARGET 7d", s.Res), "no member archives %s", s.Res)
	case i < 0 || trust.IsBackup(s.Tree, s.Node):
		return "", refusal.NotFound.New("run it on "+rules.Words(hosts), "%s does not archive %s", s.Node, s.Res)
	}
	return hosts[i], nil
}

// askOther lets another member carry out job.ArchiveWait. The answer to a later question counts, too.
func askOther(ctx context.Context, s *control.Session, host string) (job.ArchiveResult, error) {
	order, link := schema.ArchiveWait.Of(s.Res, host), schema.ArchiveWaited.Of(s.Res, host)
	dirs := rules.MemberDirs(s.Res, host)
	s = s.Quietly().Watching(func() error {
		if s.Status().Silent(host) || !slices.Contains(archivers(s), host) {
			return refusal.New(whyHint(s), "%s does not answer, or has stopped its archive", host)
		}
		return nil
	})
	s.ChangeSet = nil // a question is no change
	for {
		asked := max(s.Tree.Clock().Now(), order.Get(s.Tree)+1, link.Get(s.Tree).Asked+1)
		if err := s.Apply([]change.Op{change.Set(order.To(asked))}); err != nil {
			return job.ArchiveResult{}, err
		}
		var a schema.ArchiveAnswer
		err := s.Await(ctx, s.Where(), "the archive of "+host+" has all writes", dirs, func(t *symlinktree.Snapshot) (bool, string) {
			a = link.Get(t)
			return a.Asked >= asked || order.Get(t) < asked, cmp.Or(schema.Archived.Of(s.Res, host).Get(t).Problem, a.Problem, "it uploads")
		})
		watchErr := s.Watch()
		err = cmp.Or(err, watchErr)
		answered := a.Asked >= asked && a.At != ""
		if err != nil || answered {
			return job.ArchiveResult{At: a.At, Time: a.Time.Time(), Stale: a.Stale}, err
		}
	}
}
