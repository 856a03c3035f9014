package poolstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"mars/cluster/model/pool"
	"mars/device"
	"mars/internal/sys/vfs"
)

// volumeGroup has the logical volumes of one node: thin ones if it names a thin pool.
type volumeGroup struct {
	group, thin string
	tag         string // of the volumes of this node
	devices     string // /dev

	physical atomic.Pointer[[]string] // the devices of the group; nil: they have not been searched
}

const (
	rawTag     = "mars.raw" // a volume has this tag from its creation until it is zeroed
	lvmTimeout = 2 * time.Minute
	zeroStep   = 64 << 20 // bytes after which zeroing can be stopped
)

// lvm runs a command of LVM, and returns its output.
func lvm(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, lvmTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "lvm", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "LC_ALL=C", "LVM_SUPPRESS_FD_WARNINGS=1"), &stderr
	// LVM defers this signal while it has devices suspended.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, lvmTimeout
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", args[0], err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return out, nil
}

// row is a line of a report of LVM, by field.
type row map[string]string

// number returns a field; 0 if it is empty, as the use of an inactive volume is.
func (r row) number(field string) float64 {
	n, _ := strconv.ParseFloat(r[field], 64)
	return n
}

// sizes returns the size of a volume, and how much of a thin volume or thin pool is allocated.
func (r row) sizes() (size, allocated int64) {
	return int64(r.number("lv_size")), int64(r.number("lv_size") * r.number("data_percent") / 100)
}

// isPartial reports whether a group lacks a physical volume.
func (r row) isPartial() bool { return r["vg_partial"] != "0" }

// isDamaged reports whether a volume has data only on a missing physical volume. LVM activates a RAID that lacks some of
// its devices only if the others suffice.
func (r row) isDamaged() bool {
	degraded := strings.HasPrefix(r["segtype"], "raid") && !strings.HasPrefix(r["segtype"], "raid0") && !r.isInactive()
	return r["lv_health_status"] == "partial" && !degraded
}

func (r row) isInactive() bool { return r["lv_active_locally"] == "0" }

// report returns the rows of the group. kind is "lv" or "vg".
func (g *volumeGroup) report(ctx context.Context, kind, fields string) ([]row, error) {
	return report(ctx, kind, fields, g.onlyOwnDevices(), g.group)
}

func report(ctx context.Context, kind, fields string, args ...string) ([]row, error) {
	out, err := lvm(ctx, append([]string{kind + "s", "--reportformat=json", "--units=b", "--nosuffix", "--binary", "-o", fields}, args...)...)
	if err != nil {
		return nil, err
	}
	var doc struct{ Report []map[string][]row }
	if err := json.Unmarshal(out, &doc); err != nil || len(doc.Report) != 1 {
		return nil, fmt.Errorf("%ss has printed no report: %.80q", kind, out)
	}
	return doc.Report[0][kind], nil
}

func (g *volumeGroup) scan(ctx context.Context, id string) (content, error) {
	group, err := g.describe(ctx)
	if err != nil || group["vg_uuid"] != id || group.isPartial() { // the group may have got another device
		if err = g.findDevices(ctx, id); err == nil {
			group, err = g.describe(ctx)
		}
	}
	if err != nil {
		return content{}, err
	}
	volumes, err := g.report(ctx, "lv", "lv_name,lv_size,lv_tags,pool_lv,segtype,zero,data_percent,metadata_percent,lv_active_locally,lv_health_status")
	c := content{disks: g.disks(volumes), total: int64(group.number("vg_size")), free: int64(group.number("vg_free"))}
	if err == nil && g.thin != "" {
		c, err = g.thinContent(volumes)
	}
	c.id = group["vg_uuid"]
	if group.isPartial() {
		c.incomplete = fmt.Errorf("a physical volume of the volume group %s is missing", g.group)
	}
	return c, err
}

// describe returns the row of the group, as the known devices show it.
func (g *volumeGroup) describe(ctx context.Context) (row, error) {
	groups, err := g.report(ctx, "vg", "vg_uuid,vg_size,vg_free,vg_partial")
	switch {
	case err != nil:
		return nil, err
	case len(groups) != 1:
		return nil, fmt.Errorf("%d volume groups have the name %s", len(groups), g.group)
	}
	return groups[0], nil
}

func (g *volumeGroup) setID(string) error {
	return fmt.Errorf("LVM shows no UUID of the volume group %s", g.group)
}

func (g *volumeGroup) thinContent(volumes []row) (content, error) {
	i := slices.IndexFunc(volumes, func(r row) bool { return r["lv_name"] == g.thin && r["segtype"] == "thin-pool" })
	if i < 0 {
		return content{}, fmt.Errorf("the volume group %s has no thin pool %s", g.group, g.thin)
	}
	if volumes[i]["zero"] != "1" { // the rest of a partly written chunk would differ between the replicas
		return content{}, fmt.Errorf("the thin pool does not zero new chunks: lvchange --zero y %s/%s", g.group, g.thin)
	}
	total, allocated := volumes[i].sizes()
	low := volumes[i].number("metadata_percent") > 100-lowPercent
	return content{disks: g.disks(volumes), total: total, free: total - allocated, low: low}, nil
}

// disks returns the volumes that belong to this store.
func (g *volumeGroup) disks(volumes []row) map[pool.Name]disk {
	disks := make(map[pool.Name]disk)
	for _, r := range volumes {
		tags := strings.Split(r["lv_tags"], ",")
		n, ok := pool.NameOf(r["lv_name"])
		here := r["pool_lv"] == g.thin || (g.thin == "" && r["segtype"] != "thin") // a cached volume has a pool, too
		if !ok || !here || !slices.Contains(tags, g.tag) {
			continue
		}
		size, allocated := r.sizes()
		if g.thin == "" {
			allocated = size
		}
		disks[n] = disk{size: size, allocated: allocated, raw: slices.Contains(tags, rawTag), inactive: r.isInactive(), damaged: r.isDamaged()}
	}
	return disks
}

func (g *volumeGroup) path(n pool.Name) string { return filepath.Join(g.devices, g.group, n.String()) }

func (g *volumeGroup) create(ctx context.Context, n pool.Name, size int64) error {
	args := []string{"lvcreate", "--yes", "--name", n.String(), "--addtag", g.tag, "--addtag", rawTag}
	if g.thin == "" {
		args = append(args, fmt.Sprintf("--size=%db", size))
	} else {
		args = append(args, fmt.Sprintf("--virtualsize=%db", size), "--thinpool", g.thin)
	}
	_, err := lvm(ctx, append(args, g.onlyOwnDevices(), g.group)...)
	return err
}

// change runs a command on one volume.
func (g *volumeGroup) change(ctx context.Context, n pool.Name, args ...string) error {
	_, err := lvm(ctx, append(args, g.onlyOwnDevices(), g.group+"/"+n.String())...)
	return err
}

func (g *volumeGroup) activate(ctx context.Context, names []pool.Name) error {
	args := []string{"lvchange", "--activate=y", g.onlyOwnDevices()}
	for _, n := range names {
		args = append(args, g.group+"/"+n.String())
	}
	_, err := lvm(ctx, args...)
	return err
}

func (g *volumeGroup) zero(ctx context.Context, n pool.Name) error {
	err := g.activate(ctx, []pool.Name{n}) // an interrupted lvcreate leaves an inactive volume
	if err == nil && g.thin == "" {
		err = writeZeroes(ctx, g.path(n))
	}
	if err != nil {
		return err
	}
	return g.change(ctx, n, "lvchange", "--deltag", rawTag)
}

func writeZeroes(ctx context.Context, path string) error {
	d, err := device.OpenDisk(vfs.OS, path)
	if err != nil {
		return err
	}
	for at := int64(0); at < d.Size() && err == nil; at += zeroStep {
		err = errors.Join(d.WriteZeroes(at, min(zeroStep, d.Size()-at)), context.Cause(ctx))
	}
	return errors.Join(err, d.Flush(), d.Close())
}

func (g *volumeGroup) grow(ctx context.Context, n pool.Name, size int64) error {
	return g.change(ctx, n, "lvextend", fmt.Sprintf("--size=%db", size))
}

func (g *volumeGroup) remove(ctx context.Context, n pool.Name) error {
	volumes, err := g.report(ctx, "lv", "lv_name,origin,segtype,lv_device_open")
	if err != nil {
		return err
	}
	for _, r := range volumes {
		switch {
		case r["lv_name"] == n.String() && r["lv_device_open"] == "1": // lvremove would try for seconds
			return fmt.Errorf("%s: %w", g.path(n), device.ErrInUse)
		case r["origin"] == n.String() && r["segtype"] != "thin":
			return fmt.Errorf("LVM would delete the snapshot %s/%s with the disk", g.group, r["lv_name"])
		}
	}
	return g.change(ctx, n, "lvremove", "--yes")
}
