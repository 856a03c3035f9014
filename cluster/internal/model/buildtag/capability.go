package buildtag

import (
	"cmp"

	"mars/cluster/internal/model/readonly"
	"mars/internal/format/schema"
	"mars/internal/sys/build"
	"mars/symlinktree"
)

// Level is a capability number. It stands for all features of a release, and includes the lower levels.
type Level int

const (
	// Level06 stands for the features of version 0.6. Earlier versions have no level.
	Level06 Level = 6
	// Level07 stands for the features of version 0.7.
	Level07 Level = 7
	// Level08 stands for the features of version 0.8.
	Level08 Level = 8

	// currentLevel is the level of this program.
	currentLevel Level = build.Level
)

// Announce publishes the level of this program, which has tag. It must succeed before the link buildtag gets that tag,
// because only the old value shows which release has run on node. The era continues if that release had a level.
func Announce(t *symlinktree.Tree, node, tag string) error {
	link := schema.Capability.Of(node)
	own := schema.Capable{Level: int(currentLevel), Tag: tag}
	if Has(t, node, Level06) {
		if last := link.Get(t); last.Level == own.Level && last.Tag == own.Tag {
			return nil
		}
		own.Era = Era(t.Snapshot(), node)
	}
	return t.Touch(link.To(own))
}

// Has reports whether the last marsd of host has the features of a level. A host that went back to a release without
// levels has kept the link, but has another tag.
func Has(t schema.Getter, host string, level Level) bool {
	announced := schema.Capability.Of(host).Get(t)
	return Level(announced.Level) >= level && schema.Buildtag.Of(host).Is(t, announced.Tag)
}

// HasSince reports whether host has run the same program with a level since a stamp. Each change of the tag is an
// interruption. Version 0.6 judges in this way, too, so it suits a link that its writer renews after each start.
func HasSince(t readonly.Tree, host string, level Level, since symlinktree.Stamp) bool {
	return Has(t, host, level) && schema.Capability.Of(host).Read(t).Stamp < since
}

// Era returns the stamp since which only releases with a level have run on host. A file that all of them maintain
// stores the number, and counts only while that stays the same. Each start of version 0.6 after another program begins
// a new era, because that version knows only the stamp of the link.
func Era(t readonly.Tree, host string) int64 {
	link := schema.Capability.Of(host).Read(t)
	return cmp.Or(link.V.Era, int64(link.Stamp))
}

// InEra reports whether a link of host with this stamp was written in its present Era.
func InEra(t readonly.Tree, host string, written symlinktree.Stamp) bool {
	return Has(t, host, Level06) && Era(t, host) < int64(written)
}
