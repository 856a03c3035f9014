package ops

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/internal/format/input"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
)

// mount is the entry of /etc/fstab on which a backup target lies.
type mount struct {
	dir         string
	missing     bool
	leavesEarly bool // systemd unmounts it before it stops marsd
}

// beforeDaemon is the option by which a network file system outlasts marsd. The generator of the package looks for it.
const beforeDaemon = "x-systemd.before=marsd.service"

var networkType = input.Pattern(`^(fuse\.)?(ceph|cifs|davfs|glusterfs|lustre|nfs4?|smb3|sshfs)$`)

// IsNetworkMount reports whether systemd takes a file system of this type and with these options for one of the
// network.
func IsNetworkMount(kind string, options []string) bool {
	return networkType().MatchString(kind) || slices.Contains(options, "_netdev")
}

// mountOf returns the zero mount for a bucket, for the root file system, and if the tables cannot be read.
func mountOf(s *control.Session, target string) mount {
	fstab, _ := vfs.ReadFile(s.Env.FS, "/etc/fstab", 1<<20)
	if len(fstab) == 0 {
		return mount{}
	}
	mounted, err := linux.ReadMounts(linux.OwnMounts)
	if err != nil {
		return mount{}
	}
	return findMount(string(fstab), mounted, target)
}

// belowMissingMount reports whether a command would create a target below a mount point that is not mounted.
func belowMissingMount(ctx context.Context, s *control.Session, target string) bool {
	if !mountOf(s, target).missing {
		return false
	}
	dir, err := store.Open(target, store.Credentials{}, s.Env.FS, s.Env.Now)
	return err == nil && dir.Check(ctx) != nil
}

func findMount(fstab string, mounted linux.MountTable, target string) mount {
	dir, kind, options := innermost(fstab, target)
	if dir == "" {
		return mount{}
	}
	m := mount{dir: dir, leavesEarly: IsNetworkMount(kind, options) && !slices.Contains(options, beforeDaemon)}
	_, present := mounted.Last(func(at linux.Mount) bool { return len(at.Point) >= len(dir) && isBelow(target, at.Point) })
	if !present {
		resolved, _ := filepath.EvalSymlinks(dir) // the kernel lists no symbolic links
		_, present = mounted.Last(func(at linux.Mount) bool { return at.Point == resolved && resolved != "/" })
	}
	m.missing = !present
	return m
}

// innermost returns the entry of fstab with the longest mount point above a path, other than the root.
func innermost(fstab, path string) (dir, kind string, options []string) {
	for line := range strings.Lines(fstab) {
		f := append(strings.Fields(line), "")
		if len(f) < 4 || f[0][0] == '#' {
			continue
		}
		point := filepath.Clean(linux.UnescapeMountPath(f[1]))
		if len(point) > len(dir) && isBelow(path, point) {
			dir = point
			kind = f[2]
			options = strings.Split(f[3], ",")
		}
	}
	return dir, kind, options
}

// isBelow reports whether path is a mount point other than the root, or lies below it.
func isBelow(path, point string) bool { return strings.HasPrefix(path+"/", point+"/") }
