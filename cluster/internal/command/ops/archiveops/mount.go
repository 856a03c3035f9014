package archiveops

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/storage/archive/store"
	"mars/internal/format/input"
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
	mounted, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return mount{}
	}
	return findMount(string(fstab), string(mounted), target)
}

// belowMissingMount reports whether a command would create a target below a mount point that is not mounted.
func belowMissingMount(ctx context.Context, s *control.Session, target string) bool {
	if !mountOf(s, target).missing {
		return false
	}
	dir, err := store.Open(target, store.Credentials{}, s.Env.FS, s.Env.Now)
	return err == nil && dir.Check(ctx) != nil
}

func findMount(fstab, mounted, target string) mount {
	dir, kind, options := innermost(fstab, target)
	if dir == "" {
		return mount{}
	}
	m := mount{dir: dir, leavesEarly: IsNetworkMount(kind, options) && !slices.Contains(options, beforeDaemon)}
	if present, _, _ := innermost(mounted, target); len(present) < len(dir) {
		resolved, _ := filepath.EvalSymlinks(dir) // the kernel lists no symbolic links
		present, _, _ = innermost(mounted, resolved)
		m.missing = present == "" || present != resolved
	}
	return m
}

// innermost returns the longest mount point above a path, other than the root, in a table of the format of fstab.
func innermost(table, path string) (dir, kind string, options []string) {
	for line := range strings.Lines(table) {
		f := append(strings.Fields(line), "")
		if len(f) < 4 || f[0][0] == '#' {
			continue
		}
		if point := filepath.Clean(strings.ReplaceAll(f[1], `\040`, " ")); len(point) > len(dir) && strings.HasPrefix(path+"/", point+"/") {
			dir = point
			kind = f[2]
			options = strings.Split(f[3], ",")
		}
	}
	return dir, kind, options
}
