package servicespec

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"mars/internal/format/input"
)

// The file systems that marsd makes and grows.
const (
	Ext4 = "ext4"
	XFS  = "xfs"
)

// ParseFilesystem returns Ext4 or XFS.
func ParseFilesystem(text string) (string, error) {
	name := input.Key(text)
	if name != Ext4 && name != XFS {
		return "", fmt.Errorf("%q is neither %s nor %s", text, Ext4, XFS)
	}
	return name, nil
}

// maxUnitName is the limit of systemd, in bytes.
const maxUnitName = 255

var plainPath = input.Pattern(`^(/+\w[\w.-]*)+/*$`)

// ParsePath returns a mount point in its shortest form.
func ParsePath(text string) (string, error) {
	if !plainPath().MatchString(text) {
		return "", fmt.Errorf("%q is no path like /srv/db: each name has letters, digits and _, and after those also . and -", text)
	}
	unitName := strings.ReplaceAll(text, "-", `\x2d`) + ".mount"
	if len(unitName) > maxUnitName {
		return "", fmt.Errorf("%.40q... is too long for the name of a mount unit", text)
	}
	return path.Clean(text), nil
}

// IsWithin reports whether a result of ParsePath is dir, or lies below it.
func IsWithin(point, dir string) bool { return strings.HasPrefix(point+"/", dir+"/") }

var plainOwner = input.Pattern(`^\w[\w.-]{0,31}(:\w[\w.-]{0,31})?$`)

// ParseOwner checks the owner of a file system.
func ParseOwner(text string) (string, error) {
	if !plainOwner().MatchString(text) {
		return "", fmt.Errorf("%q is neither USER nor USER:GROUP", text)
	}
	return text, nil
}

// privilegedOptions let the content of a file system give rights on the node. Each is off unless the node allows it.
var privilegedOptions = []string{"suid", "dev"}

// knownOptions has all options of a mount. None of them weakens a FLUSH.
var knownOptions = append(strings.Fields(`defaults ro rw noatime nodiratime relatime strictatime lazytime sync dirsync
	discard nodiscard exec noexec nosuid nodev nosymfollow acl user_xattr usrquota grpquota prjquota
	data=ordered data=journal errors=remount-ro inode64 largeio nouuid`), privilegedOptions...)

// ParseOptions returns mount options with commas between.
func ParseOptions(text string) (string, error) {
	var options []string
	for _, option := range input.Words(text) {
		if !slices.Contains(knownOptions, option) {
			return "", fmt.Errorf("%q is none of the mount options %s", option, strings.Join(knownOptions, ", "))
		}
		if !slices.Contains(options, option) {
			options = append(options, option)
		}
	}
	return strings.Join(options, ","), nil
}

// MountOptions completes a result of ParseOptions for mount(8). It ends with nosuid and nodev, unless their opposites are there.
func MountOptions(wanted string) string {
	options := input.Words(wanted)
	for _, option := range privilegedOptions {
		if !slices.Contains(options, option) {
			options = append(options, "no"+option)
		}
	}
	return strings.Join(options, ",")
}
