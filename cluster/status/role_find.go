package status

import (
	"cmp"
	"fmt"
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// roleFinder has the parts of a Report from which the conditions of the primary role follow.
type roleFinder struct {
	*finder
	Role              string
	Primaries         []string // the actual ones
	SyncRest, LogRest int64    // bytes that the host still has to copy, and to replay
	// CloseCommand returns the command that ends the use of the devices of a host.
	CloseCommand func(host string) string
	// Unreachable reports another primary whose last state may be outdated, and adds the finding about that.
	Unreachable func(host string) bool
}

// opens returns the number of users that keep a host primary. Those of a remote attachment do not.
func (x *roleFinder) opens(host string) int64 {
	if remote.IsDisklessClient(x.Tree, x.Res, host) {
		return 0
	}
	return schema.OpenCount.Of(x.Res, host).Get(x.Tree)
}

// Find reports a designated primary that is not primary yet, and a primary that is not designated.
func (x *roleFinder) Find() {
	switch x.Role {
	case "ForcedPrimary":
		for _, other := range x.Primaries {
			if other != x.Host && !x.Unreachable(other) {
				x.severalPrimaries(other)
			}
		}
	case "RemainsPrimary":
		x.remainsPrimary()
	case "NotYetPrimary":
		if !x.Explained {
			x.NotYetPrimary()
		}
	default:
		if x.Designated() != "" || x.Explained {
			return
		}
		if reported := x.lastPrimaryInUse(); !reported {
			x.noPrimary()
		}
	}
}

// isOutranked reports whether a healthy copy on another member is a better primary than the host of the report.
func (x *roleFinder) isOutranked() bool {
	other := x.HealthyCopy(x.Host)
	own := x.Member(x.Host).Ignoring(member.Unreachable)
	return other != "" && member.Compare(member.Primary, x.Member(other), own) < 0
}

// noPrimary reports that no host is designated. It names another member if this one cannot become primary, or has a
// graver defect.
func (x *roleFinder) noPrimary() {
	host := x.Host
	if x.Member(host).HasAny(member.Inconsistent, member.LacksVolumes, member.BackupNode) || x.isOutranked() {
		if last := schema.LastPrimary.Of(x.Res).Get(x.Tree); x.Split().Found && slices.Contains(x.Members, last) {
			host = last // it can go on with its own branch
		}
		host = cmp.Or(x.HealthyCopy(x.Host), host)
	}
	x.Add(condNoPrimary, schema.Primary.Of(x.Res).Path, "host", host)
}

// remainsPrimary reports that another host, or none, is designated now.
func (x *roleFinder) remainsPrimary() {
	designated := x.Designated()
	switch {
	case slices.Contains(x.Primaries, designated):
		if x.opens(x.Host) > 0 || !x.Explained {
			x.severalPrimaries(x.Host)
		}
	case x.opens(x.Host) == 0 && designated != "":
		x.Add(condPrimaryRetires, schema.IsPrimary.Of(x.Res, x.Host).Path, "host", designated, "other", x.Host)
	case x.opens(x.Host) == 0:
		x.noPrimary()
	default:
		x.Add(condRemainsPrimary, schema.OpenCount.Of(x.Res, x.Host).Path, "opens", fmt.Sprint(x.opens(x.Host)),
			"command", x.CloseCommand(x.Host))
	}
}

// lastPrimaryInUse reports that no host is designated, and that none can become primary until the device of the last
// primary is closed.
func (x *roleFinder) lastPrimaryInUse() bool {
	for _, other := range x.Primaries {
		if x.opens(other) > 0 && x.Alive(other) {
			x.Add(condRemainsPrimary, schema.OpenCount.Of(x.Res, other).Path, "host", other, "member", other,
				"opens", fmt.Sprint(x.opens(other)), "command", x.CloseCommand(other))
			return true
		}
	}
	return false
}

// NotYetPrimary reports why the designated host is not primary yet. The old primary has to end first.
func (x *roleFinder) NotYetPrimary() {
	// A primary that a failover has replaced shows its old role until it returns. No handover waits for that.
	if why := x.Message(message.KeyPrimary).Reason; why.Code == message.AwaitsContact {
		x.Add(condPrimaryAwaitsContact, x.Source().Link(message.KeyPrimary), "members", why.Arg(message.Members))
		x.Explained = true
		return
	}
	for _, other := range x.Primaries {
		if other == x.Host {
			continue
		}
		if x.opens(other) != 0 {
			x.Add(condPrimaryInUse, schema.OpenCount.Of(x.Res, other).Path, "other", other, "command", x.CloseCommand(other))
			return
		}
		x.Add(condPrimaryRetires, schema.IsPrimary.Of(x.Res, other).Path, "other", other)
		return
	}
	if findPartialPrimary(x.finder) {
		x.Explained = true
		return
	}
	if x.SyncRest > 0 {
		hint := ""
		command := "marsadm primary " + string(x.Res)
		at := x.BestCopy(x.Host)
		if at == "" {
			hint = ". No member has a complete copy. If none will come back, marsadm fake-sync " + string(x.Res) +
				" accepts this one without the missing blocks. The action shows the state of each copy"
			command, at = "marsadm view "+string(x.Res), x.Host
		}
		x.Add(condPrimarySyncing, schema.SyncStatus.Of(x.Res, x.Host).Path, "left", wording.Bytes(x.SyncRest),
			"hint", hint, "command", command, "at", at)
		x.Explained = true
		return
	}
	reason := quote(x.Message(message.KeyPrimary))
	if x.LogRest > 0 {
		reason = ": it replays " + wording.Bytes(x.LogRest) + " of log"
	}
	x.Add(condPrimaryRecovering, schema.IsPrimary.Of(x.Res, x.Host).Path, "reason", reason)
}

// findNoSuchPrimary reports that the designated primary is no member.
func findNoSuchPrimary(x *finder) bool {
	members := trust.FullMembers(x.Tree, x.Res)
	if x.Designated() == "" || slices.Contains(members, x.Designated()) {
		return false
	}
	last := schema.LastPrimary.Of(x.Res).Get(x.Tree)
	if !slices.Contains(members, last) {
		last = x.OrderingHost(x.Host, members)
	}
	x.Add(condNoSuchPrimary, schema.Primary.Of(x.Res).Path, "members", wording.List(members), "last", last)
	return true
}

// severalPrimaries reports that other is primary beside the designated one.
func (x *roleFinder) severalPrimaries(other string) {
	command := "marsadm wait-resource " + string(x.Res) + " is-primary-off"
	if x.opens(other) != 0 {
		command = x.CloseCommand(other)
	}
	x.Add(condSeveralPrimaries, schema.Primary.Of(x.Res).Path, "primaries", wording.List(x.Primaries), "other", other, "command", command)
}

// findRefusedClients reports the former clients that the device of the host refuses.
func findRefusedClients(x *finder) {
	refused := schema.RefusedClients.Of(x.Res, x.Host)
	if names, ok := refused.Lookup(x.Tree); ok {
		x.Add(condClientsRefused, refused.Path, "clients", names)
	}
	insisting := schema.ClientsToRestart.Of(x.Res, x.Host)
	if names, ok := insisting.Lookup(x.Tree); ok {
		x.Add(condClientsNeedRestart, insisting.Path, "clients", names)
	}
}
