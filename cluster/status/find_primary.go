package status

import (
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// finderFor returns a finder for another member, based on what this node knows about it.
func (x *finder) finderFor(host string) *finder {
	c := x.about(x.Context.Res, host)
	y := newFinder(c, c.Report(host))
	y.reported = x.reported
	return y
}

// adopt adds findings for another member with at least this severity. They get no state word, because that belongs to
// the host of the report.
func (x *finder) adopt(found []Finding, least Severity) {
	for _, f := range found {
		if f.Severity >= least {
			f.State, f.Host = "", x.Host
			x.Findings = append(x.Findings, f)
		}
	}
}

// primaryDisk reports, to the other members, why the designated primary has no device, or that its disk fails. It
// returns false, because that explains nothing about their own state.
func (x *finder) primaryDisk() bool {
	p := x.Designated()
	if p == x.Host || !slices.Contains(x.Members, p) || x.Unconfirmed(p) {
		return false
	}
	if x.Silent(p) {
		return false
	}
	if reported := x.withoutDisk(p); reported {
		return false
	}
	switch disk := x.Member(p).HasAny(member.DiskFails, member.DiskError); {
	case slices.Contains(x.r.ActualPrimaries, p) && disk && x.r.Sync.Rest == 0: // sourceDiskFaulty covers the other case
		y := x.finderFor(p)
		y.disk()
		x.adopt(y.Findings, Critical)
	case x.servesNothing(p), x.refusedLog(p) != "":
		y := x.finderFor(p)
		damaged := y.logDamage()
		if !damaged && y.r.Role == "NotYetPrimary" && y.r.Active.Attach {
			y.role().NotYetPrimary()
		}
		x.adopt(y.Findings, Warning)
	}
	return false
}

// servesNothing reports whether no member has had a device for some seconds, although p is designated. A start and a
// handover take less.
func (x *finder) servesNothing(p string) bool {
	since := max(x.Stamp(schema.Primary.Of(x.Res).Path), x.Stamp(schema.IsPrimary.Of(x.Res, p).Path))
	return len(x.r.ActualPrimaries) == 0 && x.Age(since) > FreshAge && x.longUnattached(p)
}

// longUnattached reports whether a member has had enough time to open its disk, since marsd started, or the disk was
// opened or closed.
func (x *finder) longUnattached(member string) bool {
	since := max(x.Stamp(schema.Alive.Of(member).Path), x.Stamp(schema.IsAttached.Of(x.Res, member).Path),
		x.Stamp(schema.Attach.Of(x.Res, member).Path))
	return x.Age(since) > FreshAge
}

// withoutDisk reports that no node serves the resource, because the designated primary p does not use its disk.
func (x *finder) withoutDisk(p string) bool {
	r, t := x.Res, x.Tree
	other := OtherDisk(t, x.r.Resource, p)
	damage := schema.LogDamage.Of(r, p).Read(t).State
	switch {
	case Unconfirmed(t, x.r.Resource, p), !x.servesNothing(p), x.is(schema.IsAttached, p), !x.is(schema.Attach, p):
		return false
	case other && p == x.Host: // otherDisk reports more
		return false
	case damage == schema.Present, damage == schema.Broken, schema.ReplayCode.Of(x.Res, p).Get(x.Tree).Code < 0, x.refusedLog(p) != "": // logDamage reports it
		return false
	}
	reason := ": it is a different disk, or empty"
	if !other {
		reason = AttachError(t, r, p)
	}
	healthy := x.HealthyCopy(p)
	condition := condPrimaryWithoutDisk
	lacks := ""
	bytes, why := Lacks(t, r, healthy, p)
	recovered, known := schema.LogRecovered.Of(r, p).Lookup(t)
	complete := recovered || !known // the other member can fetch what it lacks
	switch {
	case healthy == "":
		condition = condPrimaryWithoutDiskAlone
	case (bytes > 0 && !complete) || why != "":
		condition = condPrimaryWithoutDiskAhead
		lacks = healthy + " lacks " + MissingText(bytes, why) + " that " + p + " had written"
	case !other && !complete:
		condition = condPrimaryWithoutDiskAhead
		lacks = healthy + " has every write that " + p + " had reported to the cluster, but may lack later writes"
	}
	f := x.Add(condition, schema.IsAttached.Of(r, p).Path, "lost", p, "lostdisk", input.ShellWords(x.disks(p)...), "replica", healthy,
		"lacks", lacks, "reason", reason)
	f.About = p
	if x.isOff(schema.Connect, healthy) && condition == condPrimaryWithoutDisk {
		f.Action = "marsadm resume-fetch " + x.r.Resource + "; " + f.Action
	}
	return true
}

// AttachError returns the message of marsd of host about a disk that it cannot open, after a colon; "" if there is
// none.
func AttachError(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	if s := member.Read(t, r, host); s.Has(member.CannotOpen) {
		return ": " + s.DiskMessage().Brief()
	}
	return ""
}

// unserved reports a resource of which no running member has a complete copy, unless a critical finding tells more.
func (x *finder) unserved() (found bool) {
	told := slices.ContainsFunc(x.Findings, func(f Finding) bool {
		return f.Severity == Critical && !f.in(aboutDaemon)
	})
	if f := x.unservedFinding(); f != nil && !told {
		x.Findings, found = append(x.Findings, *f), true
	}
	return found
}

func (c *Context) unservedFinding() *Finding {
	t, r := c.Tree, c.Resource()
	members := trust.FullMembers(t, r)
	serves := func(m string) bool {
		if c.measured().awaitsFirstContact(m) || c.isNew(m) {
			return true
		}
		hasContent := !c.stateOf(m).HasAny(member.Unconfirmed, member.OtherDisk, member.Inconsistent, member.CannotOpen)
		return !c.Silent(m) && (hasContent || c.Lacking(m) != nil || c.is(schema.DeviceOn, m))
	}
	removed := len(pool.Replicas(t, r)) == 0 && pool.PolicyOf(t, r).Copies > 0
	blind := c.Silent(c.Node) || c.TreeFault(c.Node) != ""
	needsNoCopy := len(members) == 0 && !removed
	if blind || !schema.Size.Of(r).Exists(t) || slices.ContainsFunc(members, serves) || needsNoCopy {
		return nil
	}
	return c.Finding(c.Node, CondNoLivingCopy, schema.Primary.Of(r).Path, "members", wording.List(members))
}

// Unserved returns a finding for each resource that no running member can serve. It leaves out those whose findings the
// caller has.
func (c *Context) Unserved(reported []string) (list []Finding) {
	one, reported := *c, slices.Sorted(slices.Values(reported))
	for _, r := range symlinktree.Resources(c.Tree) {
		one.Res = string(r)
		if _, found := slices.BinarySearch(reported, one.Res); found {
			continue
		}
		if f := one.unservedFinding(); f != nil {
			list = append(list, *f)
		}
	}
	return list
}
