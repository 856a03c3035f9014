package buildtag

import (
	"mars/cluster/internal/model/readonly"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Level is a capability number. It stands for all features of a release, and includes the lower levels.
type Level int

const (
	// Level06 stands for the features of version 0.6. Earlier versions have no level.
	Level06 Level = 6
	// Level07 stands for the features of version 0.7.
	Level07 Level = 7

	// currentLevel is the level of this program.
	currentLevel = Level07
)

// Announce publishes the level of this program, which has tag. It must succeed before the link buildtag gets that tag,
// because only the old value shows that another release has run on node.
func Announce(t *symlinktree.Tree, node, tag string) error {
	link := schema.Capability.Of(node)
	own := schema.Capable{Level: int(currentLevel), Tag: tag}
	if link.Is(t, own) && schema.Buildtag.Of(node).Is(t, tag) {
		return nil
	}
	return t.Touch(link.To(own))
}

// Has reports whether the last marsd of host has the features of a level. A host that went back to a release without
// levels has kept the link, but has another tag.
func Has(t schema.Getter, host string, level Level) bool {
	announced := schema.Capability.Of(host).Get(t)
	return Level(announced.Level) >= level && schema.Buildtag.Of(host).Is(t, announced.Tag)
}

// HasSince reports whether host has had a level without interruption since a stamp. Data that earlier releases do not
// maintain counts only if this holds for the stamp of that data. Each change of the tag is an interruption.
func HasSince(t readonly.Tree, host string, level Level, since symlinktree.Stamp) bool {
	return Has(t, host, level) && schema.Capability.Of(host).Read(t).Stamp < since
}

// Era returns a number that changes with each interruption of the level of host. It is HasSince for a file, which stores
// the number and counts only while that stays the same.
func Era(t *symlinktree.Snapshot, host string) int64 {
	return int64(schema.Capability.Of(host).Read(t).Stamp)
}
