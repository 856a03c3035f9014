// Package libvirt is the qemu hook of libvirt. It makes this host the primary of the resources of a guest that starts,
// always by a planned handover, and refuses the live migration of such a guest. Other guests need no marsd.
package libvirt

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/admin"
)

// timeout limits each wait, for example for a replica that lags.
const timeout = 2 * time.Minute

// Hook is the hook of one host.
type Hook struct {
	Admin                *admin.Client
	DeviceDir, SocketDir string // the settings dev-dir and nbd-dir
}

// disk is a disk of a guest that marsd serves.
type disk struct{ resource, path string }

// Run handles one call of libvirt, which passes the definition of the guest. An error stops the operation.
func (h Hook) Run(ctx context.Context, operation string, definition io.Reader) error {
	if operation != "prepare" && operation != "migrate" {
		return nil
	}
	disks, err := h.disksOf(definition)
	if err != nil || len(disks) == 0 {
		return err
	}
	if operation == "migrate" { // on the target host
		return fmt.Errorf("live migration is not supported, because only one host can open %s: "+
			"shut the guest down, and start it on the other host. "+
			"To copy only the definition, use virsh dumpxml and virsh define instead of virsh migrate --offline", disks[0].path)
	}
	err = h.prepare(ctx, disks)
	if e, ok := errors.AsType[*admin.Error](err); ok && e.Hint != "" {
		return fmt.Errorf("%w; %s", err, e.Hint)
	}
	return err
}

// image is a disk of a guest, or an image in its backing chain.
type image struct {
	Source struct {
		Dev  string `xml:"dev,attr"`
		File string `xml:"file,attr"`
		Host struct {
			Socket string `xml:"socket,attr"`
		} `xml:"host"`
	} `xml:"source"`
	Backing *image `xml:"backingStore"`
}

// disksOf returns the disks that need the primary role. It refuses a guest that writes to an overlay of such a disk.
func (h Hook) disksOf(definition io.Reader) (disks []disk, err error) {
	var guest struct {
		Images []image `xml:"devices>disk"`
	}
	if err := xml.NewDecoder(definition).Decode(&guest); err != nil {
		return nil, fmt.Errorf("read the definition of the guest: %w", err)
	}
	for _, top := range guest.Images {
		d, replicated := h.diskOf(top)
		if replicated {
			disks = append(disks, d)
		}
		for below := top.Backing; below != nil; below = below.Backing {
			if base, ok := h.diskOf(*below); ok && replicated {
				disks = append(disks, base)
			} else if ok {
				return nil, fmt.Errorf("the guest would write to the overlay %s, which is not replicated: "+
					"merge it into %s with qemu-img commit, and make that the source of the disk", d.path, base.path)
			}
		}
	}
	return disks, nil
}

// diskOf reports whether an image is the device or the socket of a resource. A snapshot is none.
func (h Hook) diskOf(i image) (d disk, ok bool) {
	path, dir := cmp.Or(i.Source.Dev, i.Source.File), h.DeviceDir
	if path == "" {
		path, dir = i.Source.Host.Socket, h.SocketDir
	}
	name := filepath.Base(path)
	resource, _, _ := strings.Cut(name, ".") // before the volume, or the suffix of a socket
	return disk{resource, path}, filepath.Dir(path) == filepath.Clean(dir) && !strings.Contains(name, "@")
}

func (h Hook) prepare(ctx context.Context, disks []disk) error {
	var ready []string
	for _, d := range disks {
		if !slices.Contains(ready, d.resource) {
			if err := h.promote(ctx, d.resource); err != nil {
				return err
			}
			ready = append(ready, d.resource)
		}
		if _, err := os.Stat(d.path); err != nil {
			return fmt.Errorf("%w: check the name, and load the kernel module nbd or run marsadm attach-fuse %s", err, d.resource)
		}
	}
	return nil
}

// promote returns when the devices of a resource are here.
func (h Hook) promote(ctx context.Context, resource string) error {
	o := admin.Options{Timeout: timeout}
	st, err := h.Admin.Status(ctx, resource, o)
	if err == nil && len(st.Unheard) > 0 { // one of them can have taken over while this host was down
		if _, err = h.Admin.WaitCluster(ctx, admin.WaitClusterOptions{Options: o, Resources: []string{resource}}); err == nil {
			st, err = h.Admin.Status(ctx, resource, o)
		}
	}
	if err == nil && st.Primary != st.Host {
		_, err = h.Admin.Primary(ctx, resource, admin.PrimaryOptions{Options: o})
	}
	if err != nil {
		return err
	}
	return h.Admin.Wait(ctx, resource, "is-device", o)
}
