package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/internal/sys/vfs"
)

// volumeState tells how far the creation of a volume has come.
type volumeState int

const (
	missing volumeState = iota
	foreign             // it lacks the marker of setup
	unformatted
	formatted
)

// volume holds the file system of the root.
type volume interface {
	path() string
	// inspect also returns the free bytes of the volume group or directory.
	inspect(ctx context.Context) (state volumeState, free int64, err error)
	// create makes a marked volume with a file system, or finishes an unformatted one. It replaces nothing.
	create(ctx context.Context, state volumeState, size int64) error
	// prepare makes the volume ready for a mount, and returns the last three fields of its line in fstab. It is
	// idempotent.
	prepare(ctx context.Context) (fields string, err error)
}

// mark is the label of the file system, and the tag of its logical volume.
const mark = "mars-setup"

// format reserves no blocks for root, because marsd has its own reserves.
func (m machine) format(ctx context.Context, path string, options ...string) error {
	return m.call(ctx, slices.Concat([]string{"mkfs.ext4", "-q", "-F", "-m", "0", "-L", mark}, options, []string{path})...)
}

// logicalVolume is the volume "mars" of a volume group.
type logicalVolume struct {
	machine
	group string
}

// unformattedTag is removed before setup mounts the volume. It stays if a person has finished a failed setup by hand.
const unformattedTag = mark + ".unformatted"

func (v logicalVolume) path() string { return "/dev/" + v.group + "/mars" }

func (v logicalVolume) inspect(ctx context.Context) (volumeState, int64, error) {
	text, err := v.output(ctx, "lvm", "vgs", "--noheadings", "--units=b", "--nosuffix", "-o", "vg_free", v.group)
	if err != nil {
		return missing, 0, refusal.New(cmp.Or(refusal.Hint(err), "vgs lists the volume groups, and vgcreate makes one; or use --dir"), "%v", err)
	}
	free, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return missing, 0, fmt.Errorf("read the free space of %s: %w", v.group, err)
	}
	text, err = v.output(ctx, "lvm", "lvs", "--noheadings", "--separator=,", "-o", "lv_name,lv_tags", v.group)
	for line := range strings.FieldsSeq(text) {
		switch words := strings.Split(line, ","); {
		case words[0] != "mars":
		case !slices.Contains(words, mark):
			return foreign, free, nil
		case slices.Contains(words, unformattedTag):
			return unformatted, free, nil
		default:
			return formatted, free, nil
		}
	}
	return missing, free, err
}

func (v logicalVolume) create(ctx context.Context, state volumeState, size int64) (err error) {
	var content string
	if state == missing {
		err = v.call(ctx, "lvm", "lvcreate", "--yes", "--name=mars", "--addtag="+mark, "--addtag="+unformattedTag,
			fmt.Sprintf("--size=%db", size), v.group)
	} else if _, err = v.prepare(ctx); err == nil { // an interrupted lvcreate leaves an inactive volume
		content, err = v.output(ctx, "wipefs", "--no-act", "--noheadings", "--output=TYPE,LABEL", v.path())
	}
	content = strings.Join(strings.Fields(content), " ")
	switch {
	case err != nil, content == "ext4 "+mark: // mkfs writes the label last
	case content == "":
		err = v.format(ctx, v.path())
	default:
		err = refusal.Exists.New("add it to "+v.fstab+" yourself, or rename it"+thenRepeat, "%s has content that is not from setup: %s", v.path(), content)
	}
	if err != nil {
		return err
	}
	return v.call(ctx, "lvm", "lvchange", "--deltag="+unformattedTag, v.group+"/mars")
}

func (v logicalVolume) prepare(ctx context.Context) (string, error) {
	return "nofail 0 2", v.call(ctx, "lvm", "lvchange", "--activate=y", v.group+"/mars")
}

// imageFile is a file in the directory of the pool. It gets its name when it is formatted.
type imageFile struct {
	machine
	dir string
}

// labelOffset is the place of the label in an ext4 file system.
const labelOffset = 1024 + 120

func (v imageFile) path() string { return filepath.Join(v.dir, ops.RootImageName) }

func (v imageFile) inspect(context.Context) (volumeState, int64, error) {
	free, _, err := vfs.OS.FreeSpace(v.dir)
	for dir := v.dir; errors.Is(err, fs.ErrNotExist); {
		dir = filepath.Dir(dir)
		free, _, err = vfs.OS.FreeSpace(dir)
	}
	if _, statErr := os.Lstat(v.path()); err != nil || errors.Is(statErr, fs.ErrNotExist) {
		return missing, free, err
	}
	head, err := vfs.ReadFile(vfs.OS, v.path(), labelOffset+int64(len(mark)))
	if len(head) > labelOffset && bytes.Equal(head[labelOffset:], []byte(mark)) {
		return formatted, free, nil
	}
	return foreign, free, err
}

func (v imageFile) create(ctx context.Context, _ volumeState, size int64) error {
	if err := os.MkdirAll(v.dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(v.dir, ".tmp-mars-root-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(f.Truncate(size), f.Close()); err != nil {
		return err
	}
	// A later initialisation by the kernel would punch holes into the file.
	if err := v.format(ctx, f.Name(), "-E", "lazy_itable_init=0"); err != nil {
		return err
	}
	return errors.Join(os.Link(f.Name(), v.path()), vfs.OS.SyncDir(v.dir))
}

// prepare allocates the file, so that the disks of the pool cannot take the space of the logs.
func (v imageFile) prepare(ctx context.Context) (string, error) {
	fields := "loop,nofail,X-fstrim.notrim 0 0"
	if v.needsNetwork(ctx) {
		fields = "_netdev," + fields
	}
	return fields, ops.AllocateRootImage(v.path())
}

// needsNetwork reports whether the directory is mounted from the network. The generator of the package finds that out
// by itself only for the mounts of fstab.
func (v imageFile) needsNetwork(ctx context.Context) bool {
	text, _ := v.output(ctx, "findmnt", "--mtab", "--noheadings", "--raw", "--output=FSTYPE,OPTIONS", "--target", v.dir)
	return slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool { // an automount has two
		kind, options, _ := strings.Cut(line, " ")
		return ops.IsNetworkMount(kind, strings.Split(options, ","))
	})
}
