package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/member"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Resources lists the names of all resources in the tree, in natural order.
func Resources(t symlinktree.Reader) []string {
	out := lists.Map(symlinktree.Resources(t), func(r symlinktree.Resource) string { return string(r) })
	slices.SortFunc(out, NaturalCompare)
	return out
}

// Exists reports whether a resource has more links than the one of the highest log number, which outlasts its deletion.
func Exists(t symlinktree.Reader, res string) bool {
	r := symlinktree.Resource(res)
	return slices.ContainsFunc(t.List(r.Dir()), func(e symlinktree.Entry) bool { return e.Path != schema.MaxNr.Of(r).Path })
}

// ResourcesOf lists the resources of which host is a member or a guest. On that host, `all` stands for them.
func ResourcesOf(t symlinktree.Reader, host string) []string {
	return lists.Filter(Resources(t), func(r string) bool {
		return schema.Device.Of(symlinktree.Resource(r), host).Exists(t) || IsMember(t, r, host)
	})
}

// MonitoredOn lists ResourcesOf, and the resources whose device is open on host without a replica.
func MonitoredOn(t symlinktree.Reader, host string) []string {
	return lists.Filter(Resources(t), func(res string) bool {
		r := symlinktree.Resource(res)
		return schema.Device.Of(r, host).Exists(t) || remote.MayHaveDevice(t, r, host)
	})
}

// IsMember reports whether host is one of Members.
func IsMember(t symlinktree.Reader, res, host string) bool {
	return schema.Disk.Of(symlinktree.Resource(res), host).Exists(t)
}

// Unconfirmed reports whether only links from other nodes say that host is a member. Such a host does not use its disk.
func Unconfirmed(t symlinktree.Reader, res, host string) bool {
	return member.Read(t, symlinktree.Resource(res), host).Has(member.Unconfirmed)
}

// OtherDisk reports whether host does not use its disk, because it is not the one that host has written.
func OtherDisk(t symlinktree.Reader, res, host string) bool {
	return member.Read(t, symlinktree.Resource(res), host).Has(member.OtherDisk)
}

// Members lists the hosts with a disk for a resource.
func Members(t symlinktree.Reader, res string) []string {
	return symlinktree.Members(t, symlinktree.Resource(res))
}

// Peers lists the members and guests of a resource, and the hosts that have only a replay link.
func Peers(t symlinktree.Reader, res string) []string {
	out := append(append([]string{}, Members(t, res)...), Guests(t, res)...)
	for at := range schema.Replay.Row.In(t.List(schema.ResourceDir.Of(symlinktree.Resource(res)).Path)) {
		out = append(out, at.Host)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Hosts lists the hosts of the cluster.
func Hosts(t symlinktree.Reader) []string { return symlinktree.Hosts(t) }

// Guests lists the hosts that have a device link but no disk.
func Guests(t symlinktree.Reader, res string) []string {
	return symlinktree.Guests(t, symlinktree.Resource(res))
}

// NaturalCompare orders lv-2 before lv-10.
func NaturalCompare(a, b string) int {
	for a != "" && b != "" {
		na, nb := Digits(a), Digits(b)
		if na > 0 && nb > 0 {
			x, y := strings.TrimLeft(a[:na], "0"), strings.TrimLeft(b[:nb], "0")
			if x != y {
				return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y))
			}
			a, b = a[na:], b[nb:]
			continue
		}
		if a[0] != b[0] {
			return cmp.Compare(a[0], b[0])
		}
		a, b = a[1:], b[1:]
	}
	return cmp.Compare(len(a), len(b))
}

// Digits returns the number of digits at the start of s.
func Digits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
