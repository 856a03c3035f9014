// Package libvirt is the qemu hook of libvirt, with which virtual machines start and migrate without a manual handover.
// The hook provides the devices of a guest that starts on this host or migrates to it, and lets the primary role follow
// the guest. It never takes a device from an unreachable host. Guests without MARS disks need no marsd.
package libvirt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"mars/cluster/admin"
	"mars/internal/format/input"
)

// Hook handles the calls of libvirt on one host. Each call is a new process, so the state between calls is in files.
type Hook struct {
	Admin                *admin.Client
	DeviceDir, SocketDir string // the settings dev-dir and nbd-dir
	GuestDir             string // where libvirt stores definitions
	NoteDir              string // for the notes of incoming and running guests
}

// Run handles one call of libvirt, which passes the definition of the guest. An error stops a start or a migration.
//
// A migration calls "migrate" and "prepare" on the target, and then "release" on the host that is left without the
// guest.
func (h Hook) Run(ctx context.Context, operation string, definition io.Reader) error {
	handle := map[string]func(context.Context, guest) error{
		"migrate": h.migrate, "restore": h.restore, "prepare": h.prepare, "release": h.releaseAll,
	}[operation]
	if handle == nil {
		return nil
	}
	g, err := h.parse(definition)
	if err != nil || len(h.heldBy(g)) == 0 {
		return err
	}
	err = handle(ctx, g)
	if e, ok := errors.AsType[*admin.Error](err); ok && e.Hint != "" {
		return fmt.Errorf("%w; %s", err, e.Hint)
	}
	return err
}

// migrate opens nothing, because no "release" follows if libvirt aborts the migration before "prepare".
func (h Hook) migrate(_ context.Context, g guest) error {
	for _, d := range g.written() {
		if d.cache != "none" && d.cache != "directsync" {
			return fmt.Errorf("live migration needs cache='none' for %s, because a cache on this host could keep old data: "+
				"change the driver of that disk, and start the guest again", d.path)
		}
	}
	return h.noteIncoming(g.name)
}

// managedSaves is where libvirt keeps the memory that the next start of a guest restores without asking.
const managedSaves = "/var/lib/libvirt/qemu/save"

// restore refuses a managed save that is older than the disks. It cannot check other save files: the administrator may
// have rolled the disks back to the time of such a file, and libvirt does not name the file.
func (h Hook) restore(ctx context.Context, g guest) error {
	if _, err := os.Stat(filepath.Join(managedSaves, g.name+".save")); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, resource := range resourcesOf(g.written()) {
		if err := h.Admin.CheckResume(ctx, resource, patient); admin.CodeOf(err) == admin.CodeWouldLoseData {
			return fmt.Errorf("%w; to boot the guest without that memory: virsh start --force-boot %s", err, input.ShellWord(g.name))
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (h Hook) prepare(ctx context.Context, g guest) error {
	incoming := h.takeIncoming(g.name)
	for _, d := range g.written() {
		if d.overlay != "" {
			return fmt.Errorf("the guest would write to the overlay %s, which is not replicated: "+
				"merge it into %s with qemu-img commit, and make that the source of the disk", d.overlay, d.path)
		}
	}
	for _, resource := range resourcesOf(g.disks) {
		if err := h.withUsers(g, resource, func(u users) error {
			if err := h.acquire(ctx, u, incoming); err != nil {
				return err
			}
			return u.join(ctx)
		}); err != nil {
			return err
		}
	}
	for _, d := range g.disks {
		if _, err := os.Stat(d.path); err != nil {
			return fmt.Errorf("%w: check the name, and load the kernel module nbd or run marsadm attach-fuse %s", err, d.resource)
		}
	}
	return nil
}

// releaseAll runs when QEMU has exited, or has failed to start. libvirt only logs its error.
func (h Hook) releaseAll(ctx context.Context, g guest) (err error) {
	h.takeIncoming(g.name)
	for _, resource := range h.heldBy(g) {
		err = errors.Join(err, h.withUsers(g, resource, func(u users) error { return errors.Join(u.leave(ctx), h.release(ctx, u)) }))
	}
	return err
}
