package rules

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// This file has the rules for the pool disks of volumes that grow, are added or are removed.

// CheckNoNewVolume refuses while pool disks are requested for a volume that has not been added.
func CheckNoNewVolume(t symlinktree.Reader, r symlinktree.Resource) error {
	if order, open := pool.NewVolume(t, r); open {
		return refusal.New(fmt.Sprintf("repeat that command; marsadm remove-volume %s %s cancels it", r, input.ShellWord(order.Volume)),
			"an earlier add-volume of %s has not finished", order.Volume)
	}
	return nil
}

// CheckRoom refuses unless each replica in a pool can have a disk of size bytes for a volume.
func CheckRoom(t symlinktree.Reader, r symlinktree.Resource, silent []string, name string, size int64) error {
	for _, replica := range pool.AwaitedReplicas(t, r) {
		host := replica.Host
		offer, offered := pool.OfferOf(t, host, replica.Pool)
		switch needed := size - max(DiskSizeOf(t, r, host, name), schema.Layout.Of(r).Get(t).SizeOf(name)); {
		case slices.Contains(silent, host):
			return refusal.New(fmt.Sprintf("bring it back, or: marsadm move %s %s --force", r, host),
				"%s does not answer", host)
		case !pool.Joined(t, r, replica) || status.Unconfirmed(t, string(r), host):
			return refusal.New(fmt.Sprintf("marsadm why %s", r), "%s has no replica yet", host)
		case !offered:
			return refusal.New(PoolHint, "%s does not offer the pool %s any more", host, replica.Pool)
		case offer.Problem != "":
			return refusal.New(PoolHint, "pool %s on %s: %s", offer.Name, host, offer.Problem)
		case pool.NameObstacle(offer.Kind, name) != "":
			return refusal.New("use another name", "pool %s on %s: %s", offer.Name, host, pool.NameObstacle(offer.Kind, name))
		case needed > offer.Free:
			return refusal.NoSpace.New(PoolHint, "pool %s on %s has %d bytes free, and %d are needed", offer.Name, host,
				offer.Free, needed)
		}
	}
	return nil
}

// CheckOtherDisks refuses to enlarge pool disks while a member could not follow: its disk is in no pool, or is detached.
func CheckOtherDisks(t symlinktree.Reader, r symlinktree.Resource, v volume.Volume, size int64) error {
	for _, m := range pool.AwaitedMembers(t, r) {
		if DiskSizeOf(t, r, m, v.Name) >= size {
			continue
		}
		path := diskstate.VolumeDisk(t, r, m, v).Path
		if _, pooled := pool.NameOf(path); !pooled || !pool.IsMember(t, r, m) {
			return refusal.New("enlarge it first", "the disk %s on %s is in no pool, and has fewer than %d bytes", path,
				m, size)
		}
		if schema.Attach.Of(r, m).Is(t, false) {
			return refusal.New(fmt.Sprintf("on %s: marsadm up %s", m, r), "%s cannot grow while its disk on %s is detached", r, m)
		}
	}
	return nil
}

// PlanWithdrawOrder deletes the request for disks, and releases those of a volume that has not been added.
func PlanWithdrawOrder(t symlinktree.Reader, r symlinktree.Resource) []change.Op {
	batch := DeleteAll(t, schema.DiskOrder.Of(r).Path)
	if order, open := pool.NewVolume(t, r); open {
		for _, replica := range pool.Replicas(t, r) {
			name := pool.Name{Res: r, ID: replica.ID, Volume: order.Volume, Token: order.Token}
			if link := schema.VolumeDisk.Of(r, replica.Host, order.Volume); link.Get(t).Start == order.Start {
				batch = append(batch, change.Delete(link.Path))
			}
			batch = append(batch, planReleaseDisks(r, replica, name.Key()))
		}
	}
	return batch
}

// PlanReleaseVolume releases the pool disks of a removed volume.
func PlanReleaseVolume(t symlinktree.Reader, r symlinktree.Resource, name string) (batch []change.Op) {
	for _, replica := range pool.Replicas(t, r) {
		n, _ := pool.NameOf(schema.VolumeDisk.Of(r, replica.Host, name).Get(t).Path)
		if n.ID == replica.ID && n.Volume == name {
			batch = append(batch, planReleaseDisks(r, replica, n.Key()))
		}
	}
	return batch
}
