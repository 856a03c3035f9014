package buildtag

import (
	"slices"

	"mars/internal/format/schema"
	"mars/internal/sys/build"
)

// Level is the number of a release. It stands for all its features, and includes the lower levels.
type Level int

const (
	// Level08 stands for the features of version 0.8. It goes with version 0.9, together with the calls that name it.
	Level08 Level = 8

	// currentLevel is the level of this program.
	currentLevel Level = build.Level
)

// Release describes the marsd of a node.
type Release struct {
	Version string
	Level   Level // 0: an earlier version than 0.6, or other software
}

// Current returns the release of this program.
func Current() Release { return Release{Version: build.Version(), Level: currentLevel} }

// ReleaseOf returns the release that has run on host last. ok is false if the links tell of none.
func ReleaseOf(t schema.Reader, host string) (r Release, ok bool) {
	tag, ok := schema.Buildtag.Of(host).Lookup(t)
	if !ok {
		return Release{}, false
	}
	r.Version = Version(tag)
	if announced := schema.Capability.Of(host).Get(t); announced.Tag == tag {
		r.Level = Level(announced.Level)
	}
	return r, true
}

// IsCompatible reports whether this program works with a release in one cluster: their levels differ by at most one.
func (r Release) IsCompatible() bool { return currentLevel-1 <= r.Level && r.Level <= currentLevel+1 }

// AllHave reports whether the last marsd of each host has the features of a level. It guards a new feature for one
// release, after which no compatible node lacks it.
func AllHave(t schema.Reader, level Level, hosts ...string) bool {
	return !slices.ContainsFunc(hosts, func(host string) bool {
		release, _ := ReleaseOf(t, host)
		return release.Level < level
	})
}
