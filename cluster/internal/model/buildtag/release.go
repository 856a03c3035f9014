package buildtag

import (
	"mars/internal/format/schema"
	"mars/internal/sys/build"
)

// Release describes the marsd of a node.
type Release struct {
	Version string
	Level   Level // 0: an earlier version than 0.6, or other software
}

// Current returns the release of this program.
func Current() Release { return Release{Version: build.Version(), Level: currentLevel} }

// ReleaseOf returns the release that has run on host last. ok is false if the links tell of none.
func ReleaseOf(t schema.Getter, host string) (r Release, ok bool) {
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
