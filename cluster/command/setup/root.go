package setup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/linux"
)

const (
	minRootSize = 64 << 20
	extent      = 4 << 20 // the default of LVM
)

// rootSize returns the size of the file system for the root, and its reason. Logs grow with the data that is written,
// so they get a share of the space for disks.
func rootSize(given, free int64) (size int64, reason string) {
	const least, most = 1 << 30, 500 << 30
	switch {
	case given > 0:
		size, reason = given, "--log-size"
	case free/2 < least:
		size, reason = free/2, "half of the free space"
	case free/10 < least:
		size, reason = least, "the smallest default"
	case free/10 > most:
		size, reason = most, "the largest default"
	default:
		size, reason = free/10, "a tenth of the free space"
	}
	return size - size%extent, reason
}

// rootState tells whether the root has a file system.
type rootState struct {
	inUse  bool   // it is mounted, or has a cluster
	source string // of its line in fstab; "": it has none
}

func (s rootState) needsVolume() bool { return !s.inUse && s.source == "" }

func (r *run) rootState() (state rootState, err error) {
	table, err := readIfExists(r.fstab)
	if err != nil {
		return state, err
	}
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) < 2 || f[0][0] == '#' {
			continue
		}
		point := filepath.Clean(linux.UnescapeMountPath(f[1]))
		if point == r.root {
			state.source = f[0]
		} else if strings.HasPrefix(r.pool.Place+"/", point+"/") && filepath.IsAbs(point) {
			if mounted, _ := r.s.Env.IsMountPoint(point); !mounted { // also if the directory is missing
				return state, refusal.New("mount it"+thenRepeat, "%s is in %s, and not mounted", point, r.fstab)
			}
		}
	}
	mounted, err := r.s.Env.IsMountPoint(r.root)
	if mounted && state.source == "" && !r.inCluster() {
		r.warn("%s is mounted, but not in %s: make sure that it is mounted at boot", r.root, r.fstab)
	}
	state.inUse = mounted || schema.UUID.Exists(r.s.Tree)
	return state, err
}

func (r *run) inspectVolume(ctx context.Context) (string, error) {
	root, err := r.rootState()
	if err != nil {
		return "", err
	}
	state, free, err := r.volume.inspect(ctx) // it also finds a mistyped place
	size, reason := rootSize(r.LogSize, free)
	switch path := r.volume.path(); {
	case err != nil || !root.needsVolume() || state == formatted:
		return "", err
	case state == foreign:
		return "", refusal.Exists.New(fmt.Sprintf("rename it, or give %s a file system in %s yourself", r.root, r.fstab)+thenRepeat,
			"%s exists, and setup has not created it", path)
	case state == unformatted:
		return "format " + path + ", which an earlier setup has created, if it is empty", nil
	case size > free || size < minRootSize:
		return "", refusal.NoSpace.New("make room, or give another --log-size of at least 64M",
			"%s cannot have %s: %s are free", path, wording.SizeText(size), wording.SizeText(free))
	default:
		return fmt.Sprintf("create and format %s with %s (%s), for %.1f hours of logs at 1 MiB/s",
			path, wording.SizeText(size), reason, float64(size>>20)/3600), nil
	}
}

func (r *run) makeVolume(ctx context.Context) error {
	state, free, err := r.volume.inspect(ctx)
	if err != nil {
		return err
	}
	if state != missing && state != unformatted {
		return fmt.Errorf("another program has created %s meanwhile", r.volume.path())
	}
	size, _ := rootSize(r.LogSize, free)
	return r.volume.create(ctx, state, size)
}

func (r *run) inspectFstab(context.Context) (string, error) {
	if root, err := r.rootState(); err != nil || !root.needsVolume() {
		return "", err
	}
	return fmt.Sprintf("add %s to %s", r.volume.path(), r.fstab), nil
}

// addToFstab lets the machine boot also without the volume. The unit of marsd waits only for /mars by itself.
func (r *run) addToFstab(ctx context.Context) error {
	fields, err := r.volume.prepare(ctx)
	if err != nil {
		return err
	}
	if r.root != "/mars" {
		fields = "x-systemd.before=" + unit + "," + fields
	}
	escape := strings.NewReplacer(" ", `\040`, "\t", `\011`, `\`, `\134`).Replace
	return appendLine(r.fstab, fmt.Sprintf("%s %s ext4 %s", escape(r.volume.path()), escape(r.root), fields))
}

func (r *run) inspectMount(context.Context) (string, error) {
	root, err := r.rootState()
	if err != nil || root.inUse {
		return "", err
	}
	entries, err := os.ReadDir(r.root)
	for _, e := range entries {
		// A marsd that waits for a cluster writes these, also under an earlier host name.
		own := []*schema.Row{schema.HostStatusDir.Row, schema.LocalDir.Row, schema.LockFile.Row}
		if !slices.ContainsFunc(own, func(row *schema.Row) bool { return row.Matches(e.Name()) }) {
			return "", refusal.Exists.New("move it away"+thenRepeat, "a mount would hide %s", filepath.Join(r.root, e.Name()))
		}
	}
	return fmt.Sprintf("mount %s at %s", cmp.Or(root.source, r.volume.path()), r.root), err
}

func (r *run) mountRoot(ctx context.Context) error {
	for _, line := range [][]string{{"systemctl", "stop", unit}, {"systemctl", "daemon-reload"}, {"mount", r.root}} {
		if err := r.call(ctx, line...); err != nil {
			return err
		}
	}
	if mounted, err := r.s.Env.IsMountPoint(r.root); !mounted { // with nofail, mount ignores a missing source
		return cmp.Or(err, fmt.Errorf("the source in %s is missing", r.fstab))
	}
	return nil
}
