package rules

import (
	"maps"
	"path"
	"slices"
	"strings"

	"mars/cluster/model/desired"
	"mars/cluster/model/service"
	"mars/symlinktree"
)

// ServiceIndex tells which resources use a mount point, a unit or a virtual IP. With it, the check of one service takes
// the same time however many others there are.
type ServiceIndex struct {
	uses map[servicePart][]use
}

// servicePart is something that two resources cannot share.
type servicePart struct {
	kind partKind
	name string
}

type partKind int

const (
	mountPoint  partKind = iota
	mountParent          // a directory above a mount point
	unitName
	virtualIP
)

// use is a resource with a part of its service.
type use struct {
	res  symlinktree.Resource
	text string // names that part
}

// NewServiceIndex returns the index of the services in a tree.
func NewServiceIndex(t symlinktree.Reader) *ServiceIndex {
	x := &ServiceIndex{uses: map[servicePart][]use{}}
	for _, r := range symlinktree.Resources(t) {
		if service.Declared(t, r).Exists() {
			x.add(r, desired.SpecOf(t, r).Service)
		}
	}
	return x
}

// add records a service of a resource. An earlier one stays, because it runs until the change is applied.
func (x *ServiceIndex) add(r symlinktree.Resource, s desired.Service) {
	record := func(kind partKind, name, text string) {
		part := servicePart{kind, name}
		x.uses[part] = append(x.uses[part], use{r, text})
	}
	for _, name := range slices.Sorted(maps.Keys(s.Volumes)) {
		point := s.Volumes[name].Path
		if point == "" {
			continue
		}
		record(mountPoint, point, "the mount point "+point)
		for _, dir := range parentsOf(point) {
			record(mountParent, dir, "the mount point "+point)
		}
	}
	for unit := range strings.FieldsSeq(s.Units) {
		record(unitName, unit, "the unit "+unit)
	}
	for _, address := range addressesOf(s) {
		record(virtualIP, address.String(), "the virtual IP "+address.String())
	}
}

// conflict returns a use by another resource than r that excludes the value of a key of its service.
func (x *ServiceIndex) conflict(r symlinktree.Resource, k *desired.Key, s desired.Service) (other use, found bool) {
	for _, part := range excludingParts(k, s) {
		for _, u := range x.uses[part] {
			if u.res != r {
				return u, true
			}
		}
	}
	return use{}, false
}

// excludingParts returns the parts that no other resource may have beside the value of a key.
func excludingParts(k *desired.Key, s desired.Service) (parts []servicePart) {
	switch k.Link {
	case desired.Mount.Link:
		point := s.Volumes[k.Volume].Path
		parts = []servicePart{{mountPoint, point}, {mountParent, point}}
		for _, dir := range parentsOf(point) {
			parts = append(parts, servicePart{mountPoint, dir})
		}
	case desired.Units.Link:
		for unit := range strings.FieldsSeq(s.Units) {
			parts = append(parts, servicePart{unitName, unit})
		}
	case desired.Address.Link:
		for _, address := range addressesOf(s) {
			parts = append(parts, servicePart{virtualIP, address.String()})
		}
	}
	return parts
}

// parentsOf returns the directories above a mount point, without the root.
func parentsOf(point string) (dirs []string) {
	for dir := path.Dir(point); len(dir) > 1; dir = path.Dir(dir) {
		dirs = append(dirs, dir)
	}
	return dirs
}
