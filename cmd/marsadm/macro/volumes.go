package macro

import (
	"fmt"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// perVolume makes a macro about one volume on one member. Without a name that is the first volume. The result is empty
// for a name that no volume has.
func perVolume(name, help string, f func(c *Context, v status.VolumeReport) string) Macro {
	return prim(name, "{volume}{host}", help, func(c *Context, a Args) string {
		for _, v := range c.Volumes(a.At(1, c.Host)) {
			if name := a.At(0, volume.First); name == v.Name || name == v.DeviceName {
				return f(c, v)
			}
		}
		return ""
	})
}

// volumeMacros list the volumes of a resource, and describe each of them.
func volumeMacros() []Macro {
	names := func(c *Context, _ Args) (list []string) {
		for _, v := range c.Volumes(c.Host) {
			list = append(list, v.DeviceName)
		}
		return list
	}
	lacking := func(c *Context, a Args) []string { return c.Lacking(a.At(0, c.Host)) }
	lists := append(list("volumes", "", "volumes by their device names, as db and db.wal", names),
		list("lacking-volumes", "{host}", "volumes that host lacks, and that a failover to it would remove", lacking)...)
	return append(lists,
		perVolume("volume-device", "the device of a volume, as get-device",
			func(_ *Context, v status.VolumeReport) string { return v.Device }),
		perVolume("volume-socket", "the NBD socket of a volume while it is exported",
			func(_ *Context, v status.VolumeReport) string { return orZero(v.Socket) }),
		perVolume("volume-present", "the device of a volume is there", func(_ *Context, v status.VolumeReport) string {
			return flag(v.Present)
		}),
		perVolume("volume-opened", "clients of the device of a volume", func(_ *Context, v status.VolumeReport) string {
			return itoa(v.OpenCount)
		}),
		perVolume("volume-disk", "the backing disk of a volume", func(_ *Context, v status.VolumeReport) string { return v.Disk }),
		perVolume("volume-disk-size", "size of the disk of a volume, 0 unknown",
			func(_ *Context, v status.VolumeReport) string { return itoa(orZero(v.DiskSize)) }),
		perVolume("volume-size", "size of a volume", func(_ *Context, v status.VolumeReport) string { return itoa(v.SizeBytes) }),
		perVolume("volume-possible-size", "size that every disk of a volume could hold", func(c *Context, v status.VolumeReport) string {
			return itoa(status.PossibleVolumeSize(c.Tree, c.Res, v.Name))
		}),
		perVolume("volume-block-size", "logical block size of a volume, 0 if none is stored",
			func(_ *Context, v status.VolumeReport) string { return itoa(orZero(v.BlockSize)) }),
		perVolume("volume-state", "state of a volume: consistent, copying, waiting, differs, no disk or unusable disk",
			func(_ *Context, v status.VolumeReport) string { return v.State }),
		perHost("volume-lines", "a line about each volume, nothing if there is only one", (*Context).volumeLines),
	)
}

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// firstVolumeSize returns the size of the volume that the macros of the original describe. The link of a resource with
// one volume is returned as it is written.
func (c *Context) firstVolumeSize() string {
	if l := schema.Layout.Of(c.Resource()).Get(c.Tree); !l.IsPlain() {
		return itoa(l.SizeOf(volume.First))
	}
	return schema.Size.Of(c.Resource()).Text(c.Tree)
}

func (c *Context) volumeLines(host string) string {
	list := c.Volumes(host)
	if len(list) < 2 {
		return ""
	}
	var b strings.Builder
	for _, v := range list {
		fmt.Fprintf(&b, "     Volume %s: %s, %s", v.DeviceName, wording.HumanNumber(float64(v.SizeBytes)), v.StateText())
		if n := orZero(v.BlockSize); n != 0 && n != symlinktree.DefaultBlockSize {
			fmt.Fprintf(&b, ", block size %d", n)
		}
		if v.Disk != "" {
			b.WriteString(", disk " + status.Printable(v.Disk))
		}
		if v.Present {
			b.WriteString(", device " + status.Printable(v.Device))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func blockSizeMacros() []Macro {
	return []Macro{
		prim("block-size", "", "logical block size of the resource's block devices in bytes, nothing if none is stored",
			func(c *Context, _ Args) string {
				return schema.BlockSize.Of(c.Resource()).Text(c.Tree)
			}),
		prim("block-size-line", "", "line about the block size, nothing where it is 512", func(c *Context, _ Args) string {
			if n := c.BlockSize(); n != 0 && n != symlinktree.DefaultBlockSize {
				return fmt.Sprintf("     block size: %d\n", n)
			}
			return ""
		}),
	}
}
