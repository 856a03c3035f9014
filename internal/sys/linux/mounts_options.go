package linux

import (
	"slices"
	"strings"
)

// ReadOnly reports whether this mount is read-only. Its file system can be writable through another one.
func (m Mount) ReadOnly() bool { return slices.Contains(strings.Split(m.Options, ","), "ro") }

// generalOptions are the options of a file system that do not depend on its type. Linux lists them first.
var generalOptions = []string{
	"sync", "dirsync", "mand", "lazytime",
	"seclabel", "context", "fscontext", "defcontext", "rootcontext",
}

// Flags returns the options of the mount and of its file system in one list, as mount(8) prints them. The list begins
// with ro if one of the two is read-only.
func (m Mount) Flags() string {
	ofMount := strings.Split(m.Options, ",")
	super := strings.Split(m.SuperOptions, ",")
	access := ofMount[:1]
	if super[0] == "ro" {
		access = super[:1]
	}
	end := 1
	for end < len(super) && isGeneral(super[end]) {
		end++
	}
	return strings.Join(slices.Concat(access, super[1:end], ofMount[1:], super[end:]), ",")
}

func isGeneral(option string) bool {
	name, _, _ := strings.Cut(option, "=")
	return slices.Contains(generalOptions, name)
}
