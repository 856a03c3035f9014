package ops

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
)

// RestoreSource names a part of a backup target, as the user has typed it. Empty fields choose everything, or the newest
// recovery point.
type RestoreSource struct {
	ArchiveTarget
	Resource, Branch string
	At, StoredBefore string
	Salvage          bool // a recovery point with lost objects counts, too
	WithLoss         bool // a recovery point with lost sectors counts, too
	Drill            bool // a resource that is made of it is only a test
	Confirmed        bool // the caller has already consented to what is wrong with the recovery point

	chain string // in which an interrupted restore has found its recovery point
}

// each calls visit for each chosen resource. With single there has to be exactly one.
func (src RestoreSource) each(ctx context.Context, s *control.Session, single bool, visit func(*archive.Archive) error) error {
	return src.eachWithAccess(ctx, s, single, func(a *archive.Archive, _ string, _ archive.Access) error { return visit(a) })
}

// eachWithAccess also passes visit the name of the backup target and the secrets that marsd may get.
func (src RestoreSource) eachWithAccess(ctx context.Context, s *control.Session, single bool, visit func(*archive.Archive, string, archive.Access) error) error {
	return src.walk(ctx, s, single, visit, func(c StoredResource) error { return c.Err })
}

// walk visits the chosen resources, and passes each directory that cannot be opened to failed.
func (src RestoreSource) walk(ctx context.Context, s *control.Session, single bool, visit func(*archive.Archive, string, archive.Access) error,
	failed func(StoredResource) error,
) error {
	n, key, err := src.resolve(s)
	if err != nil {
		return err
	}
	name, credentials := n.Address, n.Credentials
	before, err := parseArchiveTime(s, src.StoredBefore)
	if err != nil || (before.Time.IsZero() && !before.IsZero()) {
		return refusal.Usage("--stored-before takes a time, like '2026-12-24 10:42'")
	}
	st, err := store.Open(name, credentials, s.Env.FS, s.Env.Now)
	if err != nil {
		return err
	}
	defer st.Close()
	st = store.Retrying(st, store.RetryLimit, func(text string) { s.Warn("%s", text) })
	defer debug.SetGCPercent(debug.SetGCPercent(50)) // marsadm collects rarely, but the buffers for objects are large
	dirs, err := archive.Resources(ctx, st, src.Resource)
	if err != nil {
		return refusal.NotFound.New("", "%v", err)
	} else if single && len(dirs) > 1 {
		return refusal.New("choose one with --resource NAME; marsadm archive list shows their recovery points",
			"%s has several resources: %s", name, strings.Join(dirs, ", "))
	}
	return refusal.Join(lists.Map(dirs, func(dir string) error {
		a, err := archive.Open(ctx, st, dir, key, before.Time)
		if err != nil {
			return failed(StoredResource{Dir: dir, Err: err})
		}
		if problem := a.KeyProblem(); problem != "" && len(a.Chains) == 0 {
			return failed(StoredResource{Dir: dir, Err: refusal.New("", "%s", problem), OtherKey: true, LastListed: a.Last()})
		} else if problem != "" {
			s.Warn("recovery points are left out: %s", problem)
		}
		return visit(a, name, archive.Access{Credentials: credentials, Key: key.WriterText()})
	}))
}

func parseArchiveTime(s *control.Session, text string) (m timeline.PointInTime, err error) {
	if text != "" {
		if m, err = timeline.ParsePointInTime(text, s.Env.Now()); err != nil {
			return m, refusal.Usage("%v", err)
		}
	}
	return m, nil
}

// WithPlace finds the recovery point, and calls use while the backup target is open. A point that is not the wanted one,
// or on which a scrub has cast doubt, needs consent. Even then, such a doubt is an error with the code Salvaged.
func (src RestoreSource) WithPlace(ctx context.Context, s *control.Session, use func(*archive.Place) error) error {
	m, err := parseArchiveTime(s, src.At)
	if err != nil {
		return err
	}
	return src.each(ctx, s, true, func(a *archive.Archive) error {
		p, err := a.Search(ctx, archive.Query{PointInTime: m, Branch: src.Branch, First: src.chain, Earlier: true, Damaged: src.Salvage,
			WithLoss: src.WithLoss, Warn: func(text string) { s.Warn("%s", text) }})
		if _, faulty := errors.AsType[*archive.ObjectError](err); faulty && !src.Salvage {
			return refusal.NotFound.New("--salvage gives what is left of the recovery point; marsadm archive list shows the other ones", "%v", err)
		} else if err != nil {
			return refusal.NotFound.New("marsadm archive list shows the recovery points; without --at, the newest one is taken", "%v", err)
		}
		if err := src.confirmPlace(s, a, p, m); err != nil {
			return err
		}
		if err := use(p); err != nil || s.DryRun || p.Doubt() == "" {
			return err
		}
		return refusal.Salvaged.New("check the data before you use it", "%s", p.Doubt())
	})
}

// confirmPlace needs consent to a place that can lack writes from before the wanted time, or can have wrong blocks.
func (src RestoreSource) confirmPlace(s *control.Session, a *archive.Archive, p *archive.Place, wanted timeline.PointInTime) error {
	if src.Confirmed {
		return nil
	}
	hazard := control.Hazard{
		Question: fmt.Sprintf("Use this recovery point of %s?", a.Resource()),
		Remedy:   "marsadm archive list shows the recovery points; without --at, the newest one is taken",
		Code:     refusal.Precondition,
	}
	if p.EndsEarly() {
		hazard.Effects = control.Effect("the archive ends before %s, and lacks any writes after %s", wanted.Text(), timeText(s, p.Time))
	}
	wantsNewest := wanted.IsZero() && src.Branch == ""
	if later := a.LaterWithOtherKey(p); later != "" && wantsNewest {
		hazard.Effects = append(hazard.Effects, fmt.Sprintf("the key does not fit the branch %s, which has later recovery points", later))
	}
	if doubt := p.Doubt(); doubt != "" && !src.Salvage {
		hazard.Effects = append(hazard.Effects, doubt)
	}
	return s.RequireConsent(hazard)
}

// DescribeSource names a recovery point.
func DescribeSource(s *control.Session, p *archive.Place) string {
	return fmt.Sprintf("%s at %v, with the writes up to %s", p.Resource(), p.At, timeText(s, p.Time))
}
