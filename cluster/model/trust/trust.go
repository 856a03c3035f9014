// Package trust reads from the tree what each node may do. Its functions are pure. docs/reference/TRUST.md has the rules as a
// table.
//
// A member can administer the whole cluster, and delete every link. The value of a link with the trait schema.Authored
// counts only if the node that its path names has written it. A backup node can only report about itself.
package trust

import (
	"slices"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Standing is the relation of a node to the cluster.
type Standing int

// The standings.
const (
	Stranger Standing = iota // the cluster does not know the node
	Removed                  // the node has left, or its key is revoked
	Backup
	Member
)

// StandingOf returns the standing of a host.
func StandingOf(t symlinktree.Reader, host string) Standing {
	switch address := schema.Address.Of(host).Read(t); {
	case address.Deleted || schema.Key.Of(host).Read(t).V.Revoked:
		return Removed
	case address.State == schema.Missing:
		return Stranger
	case IsBackup(t, host):
		return Backup
	}
	return Member
}

// IsBackup reports whether a host was admitted as a backup node. It stays one after it has left.
func IsBackup(t schema.Reader, host string) bool { return schema.Backup.Of(host).Exists(t) }

// FullMembers returns the members of a resource that can be primary.
func FullMembers(t symlinktree.Reader, r symlinktree.Resource) []string {
	return slices.DeleteFunc(symlinktree.Members(t, r), func(m string) bool { return IsBackup(t, m) })
}

// Unpinned returns the members that have no key, or run a release that does not sign its links. While there is one,
// links need no signature, because such a node passes the links of others on without it.
func Unpinned(t symlinktree.Reader) []string {
	return slices.DeleteFunc(symlinktree.Hosts(t), func(h string) bool {
		key := schema.Key.Of(h).Get(t)
		return key.Revoked || IsBackup(t, h) || (key.Key != "" && !buildtag.IsOlder(t, h))
	})
}

// Author returns the node that has to have written an entry; "" if every member may write it.
func Author(e symlinktree.Entry, at schema.Place) string {
	if e.IsDeleted() || !at.Traits.Has(schema.Authored) {
		return ""
	}
	return at.Host
}

// CanSign reports whether a host is a node of the cluster with a key, so that its links can be checked.
func CanSign(t schema.Reader, host string) bool {
	return schema.Address.Of(host).Exists(t) && schema.Key.Of(host).Exists(t)
}

// MayRead reports whether a host gets logs and data of a resource.
func MayRead(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return schema.Disk.Of(r, host).Exists(t) && MayJoin(t, r, host)
}

// MayJoin reports whether a host has the right to hold a replica of a resource.
func MayJoin(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	s := StandingOf(t, host)
	return s == Member || (s == Backup && wasGiven(t, r, host))
}

// MaySupply reports whether other nodes copy logs and data of a resource from a host. A backup node could change them
// unnoticed, so it is a source only if a member has named it in its preferred sources.
func MaySupply(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return !IsBackup(t, host) || slices.ContainsFunc(symlinktree.Members(t, r), func(m string) bool {
		return !IsBackup(t, m) && slices.Contains(schema.PreferredSources.Of(r, m).Get(t), host)
	})
}

func wasGiven(t schema.Reader, r symlinktree.Resource, host string) bool {
	return slices.Contains(schema.Backup.Of(host).Get(t), string(r))
}

// MaySend reports whether other nodes take an entry from a host with that standing.
func MaySend(t symlinktree.Reader, host string, s Standing, e symlinktree.Entry, at schema.Place) bool {
	switch {
	case s == Member:
		return true
	case at.Host != host:
		return false
	case s == Backup:
		return backupMayWrite(t, e, at)
	}
	return at.Row == schema.Address.Row && e.IsDeleted() // a node that leaves revokes its key first
}

// seqSlack is how far the number of a log may be after the highest one, whose link can arrive later.
const seqSlack = 100

// backupMayWrite reports whether a backup node may write an entry whose path names that node.
func backupMayWrite(t symlinktree.Reader, e symlinktree.Entry, at schema.Place) bool {
	switch at.Row {
	case schema.Backup.Row, schema.Log.Row, schema.Lineage.Row:
		return false
	case schema.Key.Row:
		return schema.Key.Of(at.Host).Parse(e.Value).V.Revoked
	case schema.Leaving.Row: // also of a resource that it is not given any more
		if schema.Disk.Of(at.Res, at.Host).Exists(t) {
			return true
		}
	case schema.Faked.Row: // other members would compare that part of their disks again
		if schema.Faked.Of(at.Res, at.Host).Parse(e.Value).V.Grown >= 0 {
			return false
		}
	case schema.IsPrimary.Row:
		if schema.IsPrimary.Of(at.Res, at.Host).Parse(e.Value).V {
			return false
		}
	case schema.Version.Row:
		v := schema.Version.Of(at.Res, at.Seq, at.Host).Parse(e.Value).V
		if v.Origin == at.Host || int64(at.Seq) > schema.MaxNr.Of(at.Res).Get(t)+seqSlack {
			return false
		}
	}
	_, known := t.Entry(e.Path)
	return at.Res == "" || wasGiven(t, at.Res, at.Host) || (known && e.IsDeleted())
}

// RevokedMaySee reports whether node shows an entry to a peer whose key is revoked: that the peer is out, and that node
// has answered.
func RevokedMaySee(node, peer string, e symlinktree.Entry, at schema.Place) bool {
	switch at.Row {
	case schema.UUID.Row:
		return true
	case schema.Time.Row, schema.Answered.Row, schema.Alive.Row:
		return at.Host == node
	}
	return at.Host == peer && (e.IsDeleted() || at.Row == schema.Key.Row)
}

// KeepsDeleted reports whether node protects its replica of a resource that another node has deleted. Only the tree of
// node shows that.
func KeepsDeleted(t schema.Reader, r symlinktree.Resource, node string) bool {
	return setting.Protection.InForce(t, r, node) && schema.LastCopy.Of(r, node).Get(t)
}

// KeepsRemoved reports whether node protects its replica although another node has ended its membership, so that no member
// sends it data. Only the tree of node shows that. A new membership has a new stamp.
func KeepsRemoved(t schema.Reader, r symlinktree.Resource, node string) bool {
	removed, ok := schema.Removed.Of(r, node).Lookup(t)
	return ok && removed == schema.Disk.Of(r, node).Read(t).Stamp && setting.Protection.InForce(t, r, node)
}
