// Package libvirt is the qemu hook of libvirt. It gives this host the devices of a guest that starts or migrates here, and
// lets the primary role follow the guest. It never takes anything from a silent host. Other guests need no marsd.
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

	"mars/cluster/admin"
	"mars/internal/sys/lists"
)

// Hook is the hook of one host.
type Hook struct {
	Admin                *admin.Client
	DeviceDir, SocketDir string // the settings dev-dir and nbd-dir
	GuestDir             string // where libvirt stores definitions
	NoteDir              string // for the notes of incoming guests
}

// disk is a disk of a guest that marsd serves.
type disk struct {
	resource, path string
	cache          string // the cache mode of QEMU
	overlay        string // an image above it that is not replicated
}

// Run handles one call of libvirt, which passes the definition of the guest. An error stops a start or a migration.
//
// A migration calls "migrate" and "prepare" on the target, and then "release" on the host that is left without the guest.
func (h Hook) Run(ctx context.Context, operation string, definition io.Reader) error {
	handle := map[string]func(context.Context, string, []disk) error{"migrate": h.migrate, "prepare": h.prepare, "release": h.releaseAll}[operation]
	if handle == nil {
		return nil
	}
	guest, disks, err := h.parse(definition)
	if err != nil || len(disks) == 0 {
		return err
	}
	err = handle(ctx, guest, disks)
	if e, ok := errors.AsType[*admin.Error](err); ok && e.Hint != "" {
		return fmt.Errorf("%w; %s", err, e.Hint)
	}
	return err
}

// image is a disk of a guest, or an image in its backing chain.
type image struct {
	Driver struct {
		Cache string `xml:"cache,attr"`
	} `xml:"driver"`
	Source struct {
		Dev  string `xml:"dev,attr"`
		File string `xml:"file,attr"`
		Host struct {
			Socket string `xml:"socket,attr"`
		} `xml:"host"`
	} `xml:"source"`
	Backing *image `xml:"backingStore"`
}

// parse returns the name of a guest, and the disks that marsd serves.
func (h Hook) parse(definition io.Reader) (name string, disks []disk, err error) {
	var guest struct {
		Name   string  `xml:"name"`
		Images []image `xml:"devices>disk"`
	}
	if err := xml.NewDecoder(definition).Decode(&guest); err != nil {
		return "", nil, fmt.Errorf("read the definition of the guest: %w", err)
	}
	for _, top := range guest.Images {
		written, replicated := h.diskOf(top)
		for i := &top; i != nil; i = i.Backing {
			if d, ok := h.diskOf(*i); ok {
				if d.cache = top.Driver.Cache; !replicated {
					d.overlay = cmp.Or(written.path, "above "+d.path)
				}
				disks = append(disks, d)
			}
		}
	}
	return guest.Name, disks, nil
}

// diskOf reports whether an image is the device or the socket of a resource. A snapshot is none.
func (h Hook) diskOf(i image) (d disk, ok bool) {
	path, dir := cmp.Or(i.Source.Dev, i.Source.File), h.DeviceDir
	if path == "" {
		path, dir = i.Source.Host.Socket, h.SocketDir
	}
	name := filepath.Base(path)
	resource, _, _ := strings.Cut(name, ".") // before the volume, or the suffix of a socket
	return disk{resource: resource, path: path}, filepath.Dir(path) == filepath.Clean(dir) && !strings.Contains(name, "@")
}

func resourcesOf(disks []disk) []string {
	return slices.Compact(slices.Sorted(slices.Values(lists.Map(disks, func(d disk) string { return d.resource }))))
}

// migrate opens nothing, because no "release" follows if libvirt aborts the migration before "prepare".
func (h Hook) migrate(_ context.Context, guest string, disks []disk) error {
	for _, d := range disks {
		if d.cache != "none" && d.cache != "directsync" {
			return fmt.Errorf("live migration needs cache='none' for %s, because a cache on this host could keep old data: "+
				"change the driver of that disk, and start the guest again", d.path)
		}
	}
	return h.noteIncoming(guest)
}

func (h Hook) prepare(ctx context.Context, guest string, disks []disk) error {
	incoming := h.takeIncoming(guest)
	for _, d := range disks {
		if d.overlay != "" {
			return fmt.Errorf("the guest would write to the overlay %s, which is not replicated: "+
				"merge it into %s with qemu-img commit, and make that the source of the disk", d.overlay, d.path)
		}
	}
	for _, resource := range resourcesOf(disks) {
		if err := h.acquire(ctx, resource, incoming); err != nil {
			return err
		}
	}
	for _, d := range disks {
		if _, err := os.Stat(d.path); err != nil {
			return fmt.Errorf("%w: check the name, and load the kernel module nbd or run marsadm attach-fuse %s", err, d.resource)
		}
	}
	return nil
}

// releaseAll runs when QEMU has ended, or has failed to start. libvirt only logs its error.
func (h Hook) releaseAll(ctx context.Context, guest string, disks []disk) (err error) {
	h.takeIncoming(guest)
	for _, resource := range resourcesOf(disks) {
		err = errors.Join(err, h.release(ctx, resource))
	}
	return err
}
