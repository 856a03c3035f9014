package status

import (
	"cmp"
	"fmt"

	"mars/cluster/model/loss"
	"mars/cluster/model/pool"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
)

// PoolReport is a pool of a node.
type PoolReport struct {
	Host         string            `json:"host"`
	Name         string            `json:"name"`
	Kind         string            `json:"kind"`
	Labels       map[string]string `json:"labels,omitempty"`
	LimitBytes   int64             `json:"limit_bytes"`
	UsedBytes    int64             `json:"used_bytes"`         // sum of the sizes of the disks
	FreeBytes    int64             `json:"free_bytes"`         // for further disks
	BackingBytes int64             `json:"backing_free_bytes"` // free in the file system, volume group or thin pool
	Disks        int               `json:"disks"`
	Problem      string            `json:"problem,omitempty"`
}

// pools returns the pools of a host.
func pools(c *Context, host string) (list []PoolReport) {
	for _, o := range pool.OffersOf(c.Tree, host) {
		list = append(list,
			PoolReport{o.Host, o.Name, o.Kind, o.Labels, o.Limit, o.Used, o.Free, o.Backing, o.Disks,
				o.Problem})
	}
	return list
}

// findEvacuationNotes explains that the host is evacuated.
func findEvacuationNotes(x *finder) {
	if link := schema.Evacuated.Of(x.Host); link.Get(x.Tree) {
		x.Add(condEvacuated, link.Path)
	}
}

// findPools reports the problems of the pools of the host.
func findPools(x *finder) {
	for _, o := range pool.OffersOf(x.Tree, x.Host) {
		link, show := schema.Pool.Of(o.Host, o.Name).Path, "lvs"
		if o.Kind == conf.DirPool {
			show = "df -h"
		}
		if o.Problem != "" {
			x.Add(condPoolBroken, link, "pool", o.Name, "cause", o.Problem, "command", show)
		}
		if o.Low {
			x.Add(condPoolLow, link, "pool", o.Name, "free", wording.Bytes(o.Backing), "command", show)
		}
		if o.Unused > 0 {
			x.Add(condPoolDiskUnused, link, "pool", o.Name, "count", fmt.Sprint(o.Unused), "path", o.Example)
		}
	}
}

// findPlacement reports the requests for pool disks that are not finished.
func findPlacement(x *finder) (found bool) {
	t, r := x.Tree, x.Res
	link := schema.Placed.Of(r).Path
	before := len(x.Findings)
	removing := findRemoval(x)
	for _, replica := range pool.Replicas(t, r) {
		host := replica.Host
		joined := pool.Joined(t, r, replica)
		report, _ := pool.Report(t, r, replica)
		if _, offered := pool.OfferOf(t, host, replica.Pool); !offered && !joined {
			report.Problem = cmp.Or(report.Problem, "it does not offer that pool")
		}
		switch {
		case report.Problem != "":
			x.Add(condPoolDiskFailed, schema.PoolReport.Of(r, host).Path, "member", host, "pool", replica.Pool, "cause",
				report.Problem)
		case copyStopped(x.Context, host):
			x.Add(condPoolCopyStopped, schema.CopyStopped.Of(r, host).Path, "member", host, "pool", replica.Pool)
		case !joined:
			x.Add(condPoolDiskAwaited, link, "member", host, "pool", replica.Pool)
		case replica.Replaces != "" && !removing && x.Consistent(host, false):
			unfinishedMove(x, replica)
		}
	}
	findClone(x)
	if len(x.Findings) == before {
		diskOrder(x)
	}
	sort(x.Findings[before:])
	return len(x.Findings) > before
}

// diskOrder reports a resize or add-volume that has ended after the pools had made its disks.
func diskOrder(x *finder) {
	t, r := x.Tree, x.Res
	link := schema.DiskOrder.Of(r)
	order, isNew := pool.NewVolume(t, r)
	if order.Size <= max(schema.Layout.Of(r).Get(t).SizeOf(order.Volume),
		schema.GrowToLayout.Of(r).Get(t).SizeOf(order.Volume)) {
		return
	}
	for _, replica := range pool.AwaitedReplicas(t, r) {
		if report, _ := pool.Report(t, r, replica); report.Token != order.Token {
			return
		}
	}
	device, size := volume.DeviceName(r, order.Volume), input.FormatSize(order.Size)
	command := fmt.Sprintf("marsadm resize %s %s", input.ShellWord(device), size)
	if isNew {
		command = fmt.Sprintf("marsadm add-volume %s %s --size %s", r, input.ShellWord(order.Volume), size)
	}
	if isNew || order.Start == 0 {
		x.Add(condPoolOrderUnfinished, link.Path, "device", device, "size", size, "command", command)
	}
}

// findRemoval reports a move, or a cancellation, in its last stage.
func findRemoval(x *finder) (found bool) {
	to, end, found := pool.Removal(x.Tree, x.Res)
	if !found {
		return false
	}
	what, keeper := "move", to.Host
	if end.Host == to.Host {
		what, keeper = "cancelled move", to.Replaces
	}
	x.Add(condMoveRemoving, schema.MoveEnd.Of(x.Res).Path, "what", what, "from", to.Replaces, "to", to.Host, "leaver", end.Host, "keeper", keeper)
	return true
}

// unfinishedMove advises to finish a move, or to cancel it if its end would lose data.
func unfinishedMove(x *finder, to schema.PlacedReplica) {
	nodes, hint := input.ShellWords(to.Replaces, to.Host), ""
	if lost := loss.Of(x.Tree, x.Res, loss.Replacement(x.Tree, x.Res, to), x.Real); len(lost) > 0 {
		nodes, hint = input.ShellWords(to.Host, to.Replaces), ". The action cancels the move, because completing it would lose "+lost.String()
	}
	if report := schema.TransferTo(x.Tree, x.Res, to); report.Text != "" {
		hint += fmt.Sprintf(". Transfer of the snapshots and the recovery window (%s): %s", report.Phase, report.Text)
	}
	x.Add(CondMoveUnfinished, schema.Placed.Of(x.Res).Path, "from", to.Replaces, "to", to.Host, "nodes", nodes, "hint", hint)
}
