// Package buildtag is the format of the link actual-H/buildtag, which names the software of a node, and tells what
// that software supports.
package buildtag

import (
	"strings"

	"mars/internal/format/schema"
	"mars/internal/format/schema/value"
)

// program is the beginning of each tag of marsd.
const program = "marsd-userspace"

// Older stands for the releases that all have the same tag, which does not tell their version.
const Older = "older"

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
	return Older
}

// IsOlder reports whether the last marsd of host was one of the Older releases.
func IsOlder(t schema.Getter, host string) bool {
	return Version(schema.Buildtag.Of(host).Get(t)) == Older
}

// HasVersion reports whether host runs neither one of the Older releases nor other software.
func HasVersion(t schema.Getter, host string) bool {
	return strings.HasPrefix(schema.Buildtag.Of(host).Get(t), program+"[")
}

// Supports reports whether the last marsd of host has a feature of the versions up to 0.5; later features use Has. marsd
// announces each of them in a link that repeats its tag. A host that went back to an earlier release has kept the link,
// but has another tag.
func Supports(t schema.Getter, host string, feature schema.Row1[string, string]) bool {
	tag, ok := feature.Of(host).Lookup(t)
	return ok && tag == schema.Buildtag.Of(host).Get(t)
}

// PreResyncSnapshot returns what host publishes about its pre-resync snapshot. It is zero for a host that went back to
// an earlier release, which neither restores the snapshot nor deletes the link.
func PreResyncSnapshot(t schema.Getter, r value.Resource, host string) schema.Kept {
	if v, ok := schema.KeptState.Of(r, host).Lookup(t); ok && Supports(t, host, schema.KeepsState) {
		return v
	}
	return schema.Kept{}
}
