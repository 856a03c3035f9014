package policy

import (
	"cmp"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Wanted returns the policies of a resource. One that is not valid counts as none.
func Wanted(t schema.Reader, r symlinktree.Resource) (s Settings) {
	if p := schema.WantedRetention.Of(r).Get(t); p.Keep > 0 {
		s.Retention = p
	}
	if w, ok := schema.WantedArchive.Of(r).Lookup(t); ok && CheckArchive(w) == nil {
		s.Archive = WithInterval(w)
	}
	return s
}

// Concerns reports whether a resource has a policy, or one of some members has a setting from one.
func Concerns(t schema.Reader, r symlinktree.Resource, members ...string) bool {
	return schema.WantedRetention.Of(r).Exists(t) || schema.WantedArchive.Of(r).Exists(t) ||
		slices.ContainsFunc(members, func(m string) bool { return schema.Wishes.Of(r, m).Exists(t) })
}

// Read returns what the tree tells about a resource.
func Read(t symlinktree.Reader, r symlinktree.Resource, silence func(host string) time.Duration) Resource {
	res := Resource{Name: string(r), Wanted: Wanted(t, r)}
	hosts, placed := symlinktree.Members(t, r), schema.Placed.Of(r).Get(t)
	for _, x := range placed.Replicas { // else the primary of a new resource would always be chosen
		if !x.Left && !slices.Contains(hosts, x.Host) && schema.PoolReport.Of(r, x.Host).Get(t).Problem == "" {
			hosts = append(slices.Clip(hosts), x.Host)
		}
	}
	for _, h := range hosts {
		successor, moves := placed.Replacing(h)
		replica, _ := placed.On(h)
		archive := schema.Archived.Of(r, h).Get(t)
		retained := schema.Retained.Of(r, h).Get(t)
		taken := schema.Wishes.Of(r, h).Get(t)
		isOff := func(f schema.Flag) bool { return f.Of(r, h).Is(t, false) }
		res.Members = append(res.Members, Member{
			Host: h, Silence: silence(h), Taken: Settings{taken.Retention, taken.Archive},
			Settings:  Settings{retained.Policy(), ArchiveOf(t, archive, res.Wanted.Archive.Target, taken.Archive.Target)},
			Able:      trust.StandingOf(t, h) == trust.Member,
			HasTarget: schema.Target.Of(h, res.Wanted.Archive.Target).Exists(t),
			Hindered:  moves || isOff(schema.Attach) || schema.ReplayDelay.Of(r, h).Get(t) > 0,
			Primary:   schema.Primary.Of(r).Get(t) == h,
			Drained:   schema.Drained.Of(h).Get(t),
			Protected: schema.Protected.Of(r, h).Get(t),
			Backup:    trust.IsBackup(t, h),

			Leaves:   moves && successor.Relieve,
			Succeeds: replica.Replaces != "" && replica.Relieve,
			Relieves: taken.Relieves,
			NoRoom:   taken.NoRoom,

			RecoveryWindowGrows: retained.Growing,
			HasPointInTime:      archive.From != 0,
			ArchiveProblem:      cmp.Or(archive.Problem, taken.Problem),
		})
	}
	return res
}

// ArchiveOf returns the setting of an archive. One that was typed with an address gets the first of the names that a
// node has for that address.
func ArchiveOf(t symlinktree.Reader, a schema.ArchiveState, names ...string) schema.ArchiveWish {
	if a.Keep <= 0 {
		return schema.ArchiveWish{}
	}
	for _, name := range names {
		if a.Name == "" && name != "" && slices.Contains(Addresses(t, name), a.Target) {
			a.Name = name
		}
	}
	return schema.ArchiveWish{Target: cmp.Or(a.Name, a.Target), Keep: a.Keep, Daily: a.Daily, Interval: a.Interval, Lock: a.Lock}
}

// Addresses returns the addresses that the nodes have for the name of a target.
func Addresses(t symlinktree.Reader, name string) (list []string) {
	for _, h := range symlinktree.Hosts(t) {
		if target, ok := schema.Target.Of(h, name).Lookup(t); ok && !slices.Contains(list, target.Address) {
			list = append(list, target.Address)
		}
	}
	return list
}

// ErrLockedDirectory refuses a lock for a target that is no bucket.
var ErrLockedDirectory = refusal.Usage("--lock needs a bucket with object lock; a directory has no such protection")

// CheckTarget refuses a policy that no node of the cluster can meet.
func CheckTarget(t symlinktree.Reader, w schema.ArchiveWish) error {
	switch addresses := Addresses(t, w.Target); {
	case w.Keep == 0:
	case addresses == nil:
		return refusal.NotFound.New("on each node: marsadm set-target "+input.ShellWord(w.Target)+" ADDRESS", "no node has the backup target %s", w.Target)
	case w.Lock > 0 && slices.ContainsFunc(addresses, filepath.IsAbs):
		return ErrLockedDirectory
	}
	return nil
}

// Ended returns the link that records a setting that has ended with its member.
func Ended(k Kind, r symlinktree.Resource) *schema.Link[schema.EndedSetting] {
	if k == Retention {
		return schema.EndedRetention.Of(r)
	}
	return schema.EndedArchive.Of(r)
}

// Continues reports whether one of some members has a setting instead of an ended one.
func Continues(t schema.Reader, r symlinktree.Resource, k Kind, ended schema.EndedSetting, members ...string) bool {
	return slices.ContainsFunc(members, func(m string) bool {
		a := schema.Archived.Of(r, m).Get(t)
		retains := k == Retention && schema.Retained.Of(r, m).Exists(t)
		archives := k == Archive && a.Keep > 0 && a.Target == ended.Target
		return retains || archives
	})
}
