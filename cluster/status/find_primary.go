package status

import (
	"slices"

	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// finderFor returns a finder for another member, based on what this node knows about it.
func (x *finder) finderFor(host string) *finder {
	c := *x.c
	c.Host = host
	return &finder{c: &c, r: c.Report(host), reported: x.reported}
}

// adopt adds findings for another member with at least this severity. They get no state word, because that belongs to
// the host of the report.
func (x *finder) adopt(found []Finding, least Severity) {
	for _, f := range found {
		if f.Severity >= least {
			f.State, f.Host = "", x.r.Host
			x.findings = append(x.findings, f)
		}
	}
}

// primaryDisk reports, to the other members, why the designated primary has no device, or that its disk fails. It
// returns false, because that explains nothing about their own state.
func (x *finder) primaryDisk() bool {
	p := x.c.Designated()
	if p == x.r.Host || !slices.Contains(x.r.Members, p) || Unconfirmed(x.c.Tree, x.r.Resource, p) ||
		!x.c.Contact(p).Within(x.c.silenceLimit()) || x.withoutDisk(p) {
		return false
	}
	switch disk := schema.DiskError.Of(x.res(), p).Get(x.c.Tree) != 0 || x.diskFault(p) != ""; {
	case slices.Contains(x.r.ActualPrimaries, p) && disk && x.r.Sync.Rest == 0: // sourceDiskFaulty covers the other case
		y := x.finderFor(p)
		y.disk()
		x.adopt(y.findings, Critical)
	case x.servesNothing(p), x.c.refusedLog(p) != "":
		y := x.finderFor(p)
		if !y.logDamage() && y.r.Role == "NotYetPrimary" && y.r.Active.Attach {
			y.notYetPrimary()
		}
		x.adopt(y.findings, Warning)
	}
	return false
}

// servesNothing reports whether no member has had a device for some seconds, although p is designated. A start and a
// handover take less.
func (x *finder) servesNothing(p string) bool {
	since := max(x.c.stamp(schema.Primary.Of(x.res()).Path), x.c.stamp(schema.IsPrimary.Of(x.res(), p).Path))
	return len(x.r.ActualPrimaries) == 0 && x.c.Age(since) > FreshAge && x.longUnattached(p)
}

// longUnattached reports whether a member has had enough time to open its disk, since marsd started, or the disk was
// opened or closed.
func (x *finder) longUnattached(member string) bool {
	since := max(x.c.stamp(schema.Alive.Of(member).Path), x.c.stamp(schema.IsAttached.Of(x.res(), member).Path),
		x.c.stamp(schema.Attach.Of(x.res(), member).Path))
	return x.c.Age(since) > FreshAge
}

// withoutDisk reports that no node serves the resource, because the designated primary p does not use its disk.
func (x *finder) withoutDisk(p string) bool {
	r, t := x.res(), x.c.Tree
	other := OtherDisk(t, x.r.Resource, p)
	damage := schema.LogDamage.Of(r, p).Read(t).State
	switch {
	case Unconfirmed(t, x.r.Resource, p), !x.servesNothing(p), x.c.is(schema.IsAttached, p), !x.c.is(schema.Attach, p):
		return false
	case other && p == x.r.Host: // otherDisk reports more
		return false
	case damage == schema.Present, damage == schema.Broken, schema.ReplayCode.Of(x.c.Resource(), p).Get(x.c.Tree).Code < 0, x.c.refusedLog(p) != "": // logDamage reports it
		return false
	}
	reason := ": it is another one, or empty"
	if !other {
		reason = AttachError(t, r, p)
	}
	sound, name, lacks := x.c.soundCopy(p), "primary-without-disk", ""
	bytes, why := Lacks(t, r, sound, p)
	recovered, known := schema.LogRecovered.Of(r, p).Lookup(t)
	complete := recovered || !known // the other member can fetch what it lacks
	switch {
	case sound == "":
		name = "primary-without-disk-alone"
	case bytes > 0 && !complete || why != "":
		name, lacks = "primary-without-disk-ahead", sound+" lacks "+MissingText(bytes, why)+" that "+p+" had written"
	case !other && !complete:
		name, lacks = "primary-without-disk-ahead", sound+" has everything that "+p+" had published, but can lack its last writes"
	}
	f := x.add(name, schema.IsAttached.Of(r, p).Path, "lost", p, "lostdisk", words(x.c.disks(p)), "sound", sound,
		"lacks", lacks, "reason", reason)
	f.About = p
	if x.c.isOff(schema.Connect, sound) && name == "primary-without-disk" {
		f.Action = "marsadm resume-fetch " + x.r.Resource + "; " + f.Action
	}
	return true
}

// AttachError returns the message of marsd of host about a disk that it cannot open, after a colon; "" if there is
// none.
func AttachError(t Tree, r symlinktree.Resource, host string) string {
	if schema.IsAttached.Of(r, host).Get(t) {
		return ""
	}
	for _, key := range []string{message.KeyDisk, "err-attach", "err-transition"} {
		if m := message.Of(r, host).Get(t, key); m.Text != "" {
			return ": " + m.Brief()
		}
	}
	return ""
}
