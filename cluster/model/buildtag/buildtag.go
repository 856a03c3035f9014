// Package buildtag is the format of the link actual-H/buildtag, which names the software of a node. release.go
// compares the releases of nodes, and era.go tells which stored state a node has maintained without a gap.
package buildtag

import (
	"strings"

	"mars/internal/format/schema"
)

// program is the beginning of each tag of marsd.
const program = "marsd-userspace"

// older stands for the releases that all have the same tag, which does not tell their version.
const older = "older"

// Of returns the tag for a version of marsd. The original's marsadm reads digits at the end, or before a parenthesis, as
// the build number of an old kernel module, so the version is in brackets.
func Of(version string) string { return program + "[" + version + "]" }

// Version returns the version in a tag. The tag of other software is returned as it is.
func Version(tag string) string {
	rest, ours := strings.CutPrefix(tag, program)
	if !ours {
		return tag
	}
	if version, ok := strings.CutPrefix(rest, "["); ok {
		return strings.TrimSuffix(version, "]")
	}
	return older
}

// IsOlder reports whether the last marsd of host was one of the Older releases.
func IsOlder(t schema.Reader, host string) bool {
	return Version(schema.Buildtag.Of(host).Get(t)) == older
}

// HasVersion reports whether host runs neither one of the Older releases nor other software.
func HasVersion(t schema.Reader, host string) bool {
	return strings.HasPrefix(schema.Buildtag.Of(host).Get(t), program+"[")
}
