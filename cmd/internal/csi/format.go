package csi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"mars/cluster/admin"
	"mars/internal/format/nbdproto"
	"mars/internal/storage/extent"
)

// Records of the table formats that name no file system.
const (
	formatting = "formatting" // the volume was empty, and mkfs may have begun
	usedRaw    = "raw"        // it has been staged as a raw block volume
)

// recordUse records how a volume is mounted. The name of a file system stays, so that it is never formatted again.
func (d *Driver) recordUse(ctx context.Context, volume string, m *Mount) error {
	switch format, _, err := formats.get(ctx, d.Admin, volume); {
	case err != nil || format == m.Type:
		return err
	case !m.Raw:
		return formats.put(ctx, d.Admin, volume, m.Type)
	case format == "" || format == formatting:
		return formats.put(ctx, d.Admin, volume, usedRaw)
	}
	return nil
}

// mountFileSystem mounts the device of a volume. It formats only a volume that is known to be empty.
func (d *Driver) mountFileSystem(ctx context.Context, volume, device, dir string, c *csi.VolumeCapability) error {
	format, _, err := formats.get(ctx, d.Admin, volume)
	if err == nil && (format == "" || format == usedRaw) {
		var empty bool
		empty, err = d.isEmpty(ctx, volume, device, format == "")
		if empty {
			format = formatting
			err = formats.put(ctx, d.Admin, volume, formatting)
		}
	}
	if err != nil {
		return err
	}
	err = fileSystem(device, dir, fsType(c), c.GetMount().MountFlags, format == formatting)
	if err != nil && format == formatting && !isFormatError(err) { // only an unfinished mkfs is repeated
		err = errors.Join(err, formats.delete(context.WithoutCancel(ctx), d.Admin, volume))
	}
	return err
}

// newVolumeCheck limits the allocated bytes that the driver reads of a volume that it has created empty and never
// staged. The driver checks even such a volume, because an administrator may have imported data into it.
const newVolumeCheck = 64 << 20

// isEmpty reports whether a volume reads as zeroes.
func (d *Driver) isEmpty(ctx context.Context, volume, device string, neverStaged bool) (bool, error) {
	v, made, readErr := volumes.get(ctx, d.Admin, volume)
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	if err := cmp.Or(readErr, err); err != nil {
		return false, err
	}
	limit := int64(math.MaxInt64)
	if made && v.Source == (source{}) && neverStaged {
		limit = newVolumeCheck
	}
	f, err := os.Open(device)
	if err != nil {
		return false, err
	}
	defer f.Close()
	// The map of a volume with data can be long, and its start almost always tells.
	if empty, err := readsAsZeroes(ctx, f, []mapEntry{{Length: st.Size}}, 128<<10); !empty {
		return false, err
	}
	var extents []mapEntry
	text, err := exec.CommandContext(ctx, "nbdinfo", "--map", "--json", "nbd+unix:///?socket="+st.Socket).Output()
	if err == nil {
		err = json.Unmarshal(text, &extents)
	}
	if err != nil {
		return false, fmt.Errorf("read the map of %s with nbdinfo: %w", volume, err)
	}
	return readsAsZeroes(ctx, f, extents, limit)
}

// mapEntry is an extent in the output of nbdinfo --map. Type has the status bits of NBD.
type mapEntry struct{ Offset, Length, Type int64 }

// readsAsZeroes reads the extents that may have data, at most limit bytes.
func readsAsZeroes(ctx context.Context, f *os.File, extents []mapEntry, limit int64) (bool, error) {
	buf := make([]byte, 1<<20)
	for _, x := range extents {
		for done := int64(0); x.Type&nbdproto.StateZero == 0 && done < x.Length && limit > 0; {
			n, err := f.ReadAt(buf[:min(int64(len(buf)), x.Length-done, limit)], x.Offset+done)
			if err := cmp.Or(err, ctx.Err()); err != nil || !extent.AllZero(buf[:n]) {
				return false, err
			}
			done += int64(n)
			limit -= int64(n)
		}
	}
	return true, nil
}
