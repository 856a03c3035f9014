package csi

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
	mount "k8s.io/mount-utils"
	"k8s.io/utils/exec"

	"mars/internal/sys/linux"
)

// The code in mounts*.go formats, mounts, measures and enlarges the file systems of volumes. Each function can be
// repeated after a kill.

var mounter = sync.OnceValue(func() *mount.SafeFormatAndMount {
	return mount.NewSafeFormatAndMount(mount.NewWithoutSystemd(""), exec.New())
})

// Mount is a mounted file system, or a device node that is bound to a file.
type Mount struct {
	Path     string
	Type     string
	ReadOnly bool
	Raw      bool   // it is a device node
	Device   uint64 // number of that device, or of the one below the file system

	source string
	failed bool // the file system has stopped writing after an error
}

// mountAt returns the mount at a path, or nil. It does not touch the mounted file system, which may have failed.
func mountAt(path string) (*Mount, error) {
	if path == "" {
		return nil, nil
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(filepath.Clean(path)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	path = filepath.Join(dir, filepath.Base(path))
	table, err := linux.ReadMounts(linux.OwnMounts)
	info, found := table.At(path)
	if !found {
		return nil, err
	}
	return newMount(info), nil
}

func newMount(info linux.Mount) *Mount {
	m := &Mount{Path: info.Point, Type: info.Type, ReadOnly: info.ReadOnly(), Device: info.Device, source: info.Source}
	if info.Root != "/" { // a part of a file system is bound
		if number, err := deviceNumber(m.Path); err == nil {
			m.Raw, m.Device = true, number
			return m
		}
	}
	m.failed = slices.ContainsFunc(strings.Split(info.SuperOptions, ","), func(o string) bool {
		return (o == "ro" && !m.ReadOnly) || o == "emergency_ro" || o == "shutdown"
	})
	return m
}

// fileSystem mounts a device. With mayFormat it formats a device on which it finds no file system.
func fileSystem(device, dir, fsType string, flags []string, mayFormat bool) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return err
	}
	format, dryRun := []string{"-E", "nodiscard"}, "-n" // a new volume has nothing to discard
	if fsType == "xfs" {
		format, dryRun = []string{"-K"}, "-N"
		flags = append(slices.Clip(flags), "nouuid") // a copy has the UUID of its source
	}
	if !mayFormat { // mount-utils runs mkfs also for a damaged superblock, or after a read error
		format = append(format, dryRun)
	} else if err := wipeUnfinishedXFS(device); err != nil {
		return err
	}
	err = mounter().FormatAndMountSensitiveWithFormatOptions(device, dir, fsType, flags, nil, format)
	if err != nil && !mayFormat {
		return fmt.Errorf("the volume has data or has had a file system, and is not formatted again: %w", err)
	}
	return err
}

// isFormatError reports whether fileSystem has failed in mkfs.
func isFormatError(err error) bool {
	e, ok := errors.AsType[mount.MountError](err)
	return ok && e.Type == mount.FormatFailed
}

// bind makes a directory or a device node appear at target, which it creates.
func bind(source, target string, readOnly bool) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.MkdirAll(target, 0o750)
	} else if err = os.MkdirAll(filepath.Dir(target), 0o750); err == nil {
		err = os.WriteFile(target, nil, 0o600)
	}
	if err != nil {
		return err
	}
	flags := []string{"bind"}
	if readOnly {
		flags = append(flags, "ro")
	}
	if err := mounter().Mount(source, target, "", flags); err != nil {
		return errors.Join(err, unbind(target))
	}
	return nil
}

// unmount unmounts a path if it is mounted.
func unmount(path string) error {
	m, err := mountAt(path)
	if m == nil {
		return err
	}
	return mounter().Unmount(path)
}

// unbind undoes Bind.
func unbind(target string) error {
	if err := unmount(target); err != nil {
		return err
	}
	if err := os.Remove(target); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// DeviceSize returns the size of the device, or of the device below the file system, in bytes.
func (m *Mount) DeviceSize() (int64, error) {
	device := m.source
	if m.Raw {
		device = m.Path
	}
	f, err := os.Open(device)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Seek(0, io.SeekEnd)
}

// Grow enlarges a writable file system to the size of its device.
func (m *Mount) Grow() error {
	if m.ReadOnly || m.Raw {
		return nil
	}
	_, err := mount.NewResizeFs(exec.New()).Resize(m.source, m.Path)
	return err
}

// Sync writes the cached data to the device.
func (m *Mount) Sync() error {
	f, err := os.Open(m.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if m.Raw {
		return f.Sync()
	}
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", m.Path, err)
	}
	return nil
}
