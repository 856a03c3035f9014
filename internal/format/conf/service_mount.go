package conf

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

// Btrfs is a file system that marsd only mounts.
const Btrfs = "btrfs"

// NoUUID is the option with which XFS mounts a volume beside a snapshot of it.
const NoUUID = "nouuid"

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

// ParseMountPath returns a mount point in its shortest form.
func ParseMountPath(text string) (string, error) {
	if !plainPath().MatchString(text) {
		return "", fmt.Errorf("%q is no path like /srv/db: each name has letters, digits and _, and after those also . and -", text)
	}
	unitName := strings.ReplaceAll(text, "-", `\x2d`) + ".mount"
	if len(unitName) > maxUnitName {
		return "", fmt.Errorf("%.40q... is too long for the name of a mount unit", text)
	}
	return path.Clean(text), nil
}

// IsWithin reports whether a result of ParseMountPath is dir, or lies below it.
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

// optionsOnlyFor has the options that some of the supported file systems refuse, with those that accept them.
var optionsOnlyFor = map[string][]string{
	"acl": {Ext4, Btrfs}, "user_xattr": {Ext4}, "data=ordered": {Ext4}, "data=journal": {Ext4}, "errors=remount-ro": {Ext4},
	"usrquota": {Ext4, XFS}, "grpquota": {Ext4, XFS}, "prjquota": {Ext4, XFS},
	"inode64": {XFS}, "largeio": {XFS}, NoUUID: {XFS},
}

// CheckMountOptions refuses a result of ParseMountOptions with which the kernel would not mount a type of file system. It accepts
// all options for a type that it does not know.
func CheckMountOptions(options, filesystem string) error {
	if !slices.Contains([]string{Ext4, XFS, Btrfs}, filesystem) {
		return nil
	}
	for _, option := range input.Words(options) {
		if types, isSpecial := optionsOnlyFor[option]; isSpecial && !slices.Contains(types, filesystem) {
			return fmt.Errorf("%s has no mount option %s", filesystem, option)
		}
	}
	return nil
}

// ParseMountOptions returns mount options with commas between.
func ParseMountOptions(text string) (string, error) {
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

// MountOptions completes a result of ParseMountOptions for mount(8). It ends with nosuid and nodev, unless their opposites are there.
func MountOptions(wanted string) string {
	options := input.Words(wanted)
	for _, option := range privilegedOptions {
		if !slices.Contains(options, option) {
			options = append(options, "no"+option)
		}
	}
	return strings.Join(options, ",")
}
