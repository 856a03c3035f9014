package rules

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/desired"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// ServiceChange gives the service of a resource other values.
type ServiceChange struct {
	Res   symlinktree.Resource
	Want  desired.Spec
	Sizes map[string]int64 // of the volumes that the resource has by then
}

// Check refuses the value of a key. others has the services of the cluster.
func (c ServiceChange) Check(t symlinktree.Reader, k *desired.Key, others *ServiceIndex) error {
	switch {
	case c.Want.Text(k) == desired.Off:
		return nil
	case c.Sizes[k.Volume] == 0:
		return refusal.NotFound.New(fmt.Sprintf("marsadm list volumes %s", c.Res), "it has no volume %s", k.Volume)
	case isOfApplication(k): // cluster.yaml may keep the other keys beside templates, see service.Wanted
		if err := CheckNoTemplates(t, c.Res); err != nil {
			return err
		}
	}
	if err := c.checkOwn(t, k); err != nil {
		return err
	}
	if other, found := others.conflict(c.Res, k, c.Want.Service); found {
		return refusal.InUse.New("choose another one, or first take it from that resource",
			"%s has %s, and both can be primary on one node", other.res, other.text)
	}
	return nil
}

// isOfApplication tells the keys of the application from those of its volumes.
func isOfApplication(k *desired.Key) bool {
	return k == desired.Units || k == desired.Address || k == desired.HealthCheck
}

// checkOwn has the checks that concern no other resource.
func (c ServiceChange) checkOwn(t symlinktree.Reader, k *desired.Key) error {
	v := c.Want.Service.Volumes[k.Volume]
	switch k.Link {
	case desired.Filesystem.Link:
		return cmp.Or(c.checkFilesystem(t, v), checkOptions(v))
	case desired.Mount.Link:
		for _, other := range c.Want.Service.Volumes {
			if other.Name != v.Name && other.Path == v.Path {
				return refusal.InUse.New("give each volume its own", "two volumes have the mount point %s", v.Path)
			}
		}
		return checkOptions(v)
	case desired.Address.Link:
		for _, host := range symlinktree.Hosts(t) {
			if own := nodeAddress(t, host); slices.Contains(addressesOf(c.Want.Service), own) {
				return refusal.InUse.New("choose a free address of that network", "%s is the address of the node %s", own, host)
			}
		}
	}
	return nil
}

func checkOptions(v service.Volume) error {
	if err := conf.CheckMountOptions(v.Options, v.Filesystem); err != nil {
		return refusal.Usage("%v", err)
	}
	return nil
}

// minXFS is the smallest volume that mkfs.xfs accepts, in bytes.
const minXFS = 300 << 20

func (c ServiceChange) checkFilesystem(t symlinktree.Reader, v service.Volume) error {
	old := service.Declared(t, c.Res).Volume(v.Name).Filesystem
	isNew := desired.SizesOf(t, c.Res)[v.Name] == 0 || service.FormatLink(c.Res, v.Name).Exists(t)
	switch {
	case isNew && v.Filesystem == conf.XFS && c.Sizes[v.Name] < minXFS:
		return refusal.Usage("xfs needs a volume of at least %s; ext4 fits into less", wording.SizeText(minXFS))
	case !isNew && old != "" && old != v.Filesystem:
		return refusal.New("if you have made the other file system yourself, set the key to off first",
			"%s has %s, and marsd never formats a volume again", volume.DeviceName(c.Res, v.Name), old)
	}
	return nil
}

func addressesOf(s desired.Service) (list []netip.Addr) {
	bySite, _ := conf.ParseAddresses(s.Address) // a Spec has only checked values
	for _, prefix := range bySite {
		list = append(list, prefix.Addr())
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}

// nodeAddress returns the zero value for a node that is known by a name.
func nodeAddress(t symlinktree.Reader, host string) netip.Addr {
	text := schema.Address.Of(host).Get(t)
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr()
	}
	address, _ := netip.ParseAddr(text)
	return address
}

// Plan returns the changes of the links of some keys. marsd acts on each link at once, so units and virtual IPs are
// removed before the mounts change, and added afterwards.
func (c ServiceChange) Plan(t symlinktree.Reader, keys []*desired.Key) []change.Op {
	var ending, ofVolumes, beginning []change.Op
	for _, k := range keys {
		switch {
		case !isOfApplication(k):
			ofVolumes = append(ofVolumes, c.planKey(t, k)...)
		case c.Want.Text(k) == desired.Off:
			ending = append(c.planKey(t, k), ending...)
		default:
			beginning = append(beginning, c.planKey(t, k)...)
		}
	}
	return slices.Concat(ending, ofVolumes, beginning)
}

func (c ServiceChange) planKey(t symlinktree.Reader, k *desired.Key) []change.Op {
	v := c.Want.Service.Volumes[k.Volume]
	switch k.Link {
	case desired.Units.Link:
		return planLink(t, schema.ServiceUnits.Of(c.Res), c.Want.Service.Units)
	case desired.Address.Link:
		return planLink(t, schema.ServiceAddress.Of(c.Res), c.Want.Service.Address)
	case desired.HealthCheck.Link:
		return planLink(t, schema.ServiceCheck.Of(c.Res), c.Want.Service.Check)
	case desired.Mount.Link:
		return planLink(t, service.MountLink(c.Res, k.Volume), v.Mount)
	}
	link := service.FilesystemLink(c.Res, k.Volume)
	if v.Filesystem == "" { // the volume can get other content from now on
		return DeleteAll(t, service.FormatLink(c.Res, k.Volume).Path, link.Path)
	}
	return planLink(t, link, v.Filesystem)
}

// planLink gives a link a value. The zero value deletes it.
func planLink[T comparable](t symlinktree.Reader, link *schema.Link[T], value T) []change.Op {
	var zero T
	switch {
	case value == zero:
		return DeleteAll(t, link.Path)
	case link.Is(t, value):
		return nil
	}
	return []change.Op{change.Set(link.To(value))}
}

// checkService checks the keys of a service that change.
func (p *desiredPlanner) checkService(g *Goal, now, want desired.Spec) {
	c := ServiceChange{Res: g.Name, Want: want, Sizes: desired.SizesOf(p.Tree, g.Name)}
	maps.Copy(c.Sizes, g.Sizes)
	for _, k := range now.Differing(want) {
		if k.IsOfService() {
			p.check(g.Name, k.Name, c.Check(p.Tree, k, p.services))
		}
	}
	p.services.add(g.Name, want.Service)
}

// CheckNoTemplates refuses a resource whose units come from templates.
func CheckNoTemplates(t symlinktree.Reader, r symlinktree.Resource) error {
	if schema.StartUnit.Of(r).Get(t) == "" {
		return nil
	}
	return refusal.InUse.New(fmt.Sprintf("remove those first: marsadm set-systemd-unit %s ''", r), "it has units from templates")
}

// LostMounts returns the mount points that a change removes while their units keep running.
func LostMounts(now, want desired.Service) (points []string) {
	goesOn := func(unit string) bool { return slices.Contains(strings.Fields(want.Units), unit) }
	if !slices.ContainsFunc(strings.Fields(now.Units), goesOn) {
		return nil
	}
	for name, v := range now.Volumes {
		if v.Path != "" && want.Volumes[name].Path == "" {
			points = append(points, v.Path)
		}
	}
	slices.Sort(points)
	return points
}

// Formats reports whether a volume of the goal is created with a request to format it.
func (g *Goal) Formats(name string) bool {
	return desired.Spec{}.With(g.Settings).Service.Volumes[name].Filesystem != ""
}

// Hold returns the hold with which the service of a new resource begins.
func (g *Goal) Hold() schema.ServiceHold {
	want := desired.Spec{}.With(g.Settings)
	if len(want.ServiceKeys()) == 0 {
		return schema.ServiceHold{}
	}
	return g.Archived
}
