package symlinktree

import (
	"sort"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// Reader reads links and lists directories: a *Tree or a *Snapshot.
type Reader interface {
	schema.Reader
	List(dir string) []Entry
	Dirs(dir string) []string
}

// Resources lists the resource directories, sorted. A deleted resource is listed as long as its directory exists;
// Members shows whether it is in use.
func Resources(s Reader) []Resource {
	var list []Resource
	for _, d := range s.Dirs("") {
		if at, ok := schema.ResourceDir.Row.Match(d); ok {
			list = append(list, at.Res)
		}
	}
	return list
}

// Hosts lists the members of the cluster: the live links in ips/, sorted.
func Hosts(s Reader) []string { return hostsIn(s, schema.Address.Of("")) }

// Members lists the hosts with a disk for the resource: live data-H, sorted.
func Members(s Reader, r Resource) []string { return hostsIn(s, schema.Disk.Of(r, "")) }

// Guests lists the hosts that use the device without a disk for the resource: live device-H without data-H, sorted.
func Guests(s Reader, r Resource) []string {
	return lists.Filter(hostsIn(s, schema.Device.Of(r, "")), func(h string) bool { return !schema.Disk.Of(r, h).Exists(s) })
}

// hostsIn lists the hosts that have a link of the same row. link is that of the host "": their common prefix.
func hostsIn(s Reader, link *schema.Link[string]) []string {
	var list []string
	dir, prefix := splitPath(link.Path)
	links := s.List
	if s, ok := s.(*Snapshot); ok {
		links = func(dir string) []Entry { return s.ListPrefix(dir, prefix) }
	}
	for _, e := range links(dir) {
		if at, ok := link.Row.Match(e.Path); ok {
			list = append(list, at.Host)
		}
	}
	sort.Strings(list)
	return list
}
