package libvirt

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"mars/internal/sys/logkey"
)

// usersDir is below NoteDir, and so empty after a reboot. It has a file RESOURCE/GUEST with the owner for each guest
// that has started with a resource. The packaged script reads it, too.
const usersDir = ".users"

// users are the guests of one resource on this host, as one of them sees them.
type users struct {
	hook     Hook
	guest    guest
	resource string
	others   []string // their owners
}

func (h Hook) userNote(resource, guest string) string {
	return filepath.Join(h.NoteDir, usersDir, resource, guest)
}

// withUsers calls use while no other call of the hook works on the resource.
func (h Hook) withUsers(g guest, resource string, use func(users) error) error {
	path := filepath.Join(h.NoteDir, usersDir, resource)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return &fs.PathError{Op: "lock", Path: path, Err: err}
	}
	notes, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	u := users{hook: h, guest: g, resource: resource}
	for _, note := range notes {
		if name := note.Name(); name != g.name && !h.hasDetached(name, resource) {
			owner, err := os.ReadFile(h.userNote(resource, name))
			if err != nil {
				return err
			}
			u.others = append(u.others, string(owner))
		}
	}
	return use(u)
}

// hasDetached reports whether a guest runs without a resource. libvirt calls no hook when it detaches a disk, but it
// updates the status file, whose directory is beside NoteDir.
func (h Hook) hasDetached(name, resource string) bool {
	text, err := os.ReadFile(filepath.Join(filepath.Dir(h.NoteDir), "qemu", name+".xml"))
	if err != nil { // the guest is about to start
		return false
	}
	g, err := h.parse(bytes.NewReader(text))
	return err == nil && !slices.Contains(resourcesOf(g.disks), resource)
}

// heldBy returns the resources that a guest has now, or has had at its start.
func (h Hook) heldBy(g guest) []string {
	held := resourcesOf(g.disks)
	dirs, _ := os.ReadDir(filepath.Join(h.NoteDir, usersDir)) // missing until a guest starts
	for _, dir := range dirs {
		if _, err := os.Stat(h.userNote(dir.Name(), g.name)); err == nil && !slices.Contains(held, dir.Name()) {
			held = append(held, dir.Name())
		}
	}
	return held
}

// join adds the guest. A full /mars does not keep it from starting.
func (u users) join(ctx context.Context) error {
	if err := u.hook.Admin.SetGuests(ctx, u.resource, append(u.others, u.guest.owner())); err != nil {
		slog.Warn("cannot record the guest, so do not migrate other guests of this resource", logkey.Resource, u.resource, logkey.Err, err)
	}
	return os.WriteFile(u.hook.userNote(u.resource, u.guest.name), []byte(u.guest.owner()), 0o600)
}

// leave removes the guest, if it has joined.
func (u users) leave(ctx context.Context) error {
	if err := os.Remove(u.hook.userNote(u.resource, u.guest.name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return u.hook.Admin.SetGuests(ctx, u.resource, u.others)
}
