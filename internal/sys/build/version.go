// Package build names the version of the programs.
package build

import (
	"runtime/debug"
	"strings"
)

// release is the number of the next release. The Makefile reads this line.
const release = "0.8"

// Level is the number by which nodes compare their releases. Each release raises it by one.
const Level = 8

// version is set by the Makefile: the tag, or the commit.
var version string

// Version is the tag from which the program was built. Without a tag it is the next release and the commit.
func Version() string {
	commit := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				commit = s.Value[:min(8, len(s.Value))]
			}
		}
	}
	return versionOf(version, commit)
}

// versionOf returns the version for the text of the Makefile, or else for the commit that Go has recorded.
func versionOf(described, commit string) string {
	switch {
	case strings.Contains(described, "."):
		return described
	case described != "":
		return release + "-" + described
	case commit != "":
		return release + "-" + commit
	}
	return release + "-dev"
}
