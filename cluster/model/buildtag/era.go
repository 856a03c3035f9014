package buildtag

import (
	"cmp"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Announce publishes the level of this program, which has tag. It must succeed before the link buildtag gets that tag,
// because only the old value shows which release has run on node. The era continues if that release had a level.
func Announce(t *symlinktree.Tree, node, tag string) error {
	link := schema.Capability.Of(node)
	own := schema.Capable{Level: int(currentLevel), Tag: tag}
	if hasLevel(t, node) {
		if last := link.Get(t); last.Level == own.Level && last.Tag == own.Tag {
			return nil
		}
		own.Era = Era(t.Snapshot(), node)
	}
	return t.Touch(link.To(own))
}

// hasLevel reports whether the last program on host was a release with a level. Other programs keep the link
// capability, but have another tag.
func hasLevel(t schema.Reader, host string) bool {
	release, _ := ReleaseOf(t, host)
	return release.Level > 0
}

// MaintainsHeld reports whether the last program on host has maintained the links local-H/held. Version 0.5 has done so
// without a level.
func MaintainsHeld(t schema.Reader, host string) bool {
	return hasLevel(t, host) || schema.HoldsMembers.Of(host).Is(t, schema.Buildtag.Of(host).Get(t))
}

// RunsSince reports whether host has run the same program with a level since a stamp. Each change of the tag is an
// interruption, so it suits a link that its writer renews after each start.
func RunsSince(t symlinktree.Reader, host string, since symlinktree.Stamp) bool {
	return hasLevel(t, host) && schema.Capability.Of(host).Read(t).Stamp < since
}

// Era returns the stamp since which only releases with a level have run on host. A file that all of them maintain
// stores the number, and counts only while that stays the same. Each start of version 0.6 after another program begins
// a new era, because that version knows only the stamp of the link.
func Era(t symlinktree.Reader, host string) int64 {
	link := schema.Capability.Of(host).Read(t)
	return cmp.Or(link.V.Era, int64(link.Stamp))
}

// InEra reports whether a link of host with this stamp was written in its present Era.
func InEra(t symlinktree.Reader, host string, written symlinktree.Stamp) bool {
	return hasLevel(t, host) && Era(t, host) < int64(written)
}
