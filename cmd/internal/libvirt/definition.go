package libvirt

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"mars/internal/sys/lists"
)

// guest is a virtual machine with those of its disks that marsd serves.
type guest struct {
	name, uuid string
	disks      []disk
}

// disk is a disk of a guest that marsd serves.
type disk struct {
	resource, path string
	readOnly       bool
	format         string // like raw or qcow2
	cache          string // the cache mode of QEMU
	overlay        string // an image above it that is not replicated
}

// owner returns the name of the guest in the cluster. libvirt allows no slash in a name.
func (g guest) owner() string { return strings.TrimSuffix(g.name+"/"+g.uuid, "/") }

// written returns the disks that are not read-only.
func (g guest) written() []disk {
	return lists.Filter(g.disks, func(d disk) bool { return !d.readOnly })
}

func resourcesOf(disks []disk) []string {
	return slices.Compact(slices.Sorted(slices.Values(lists.Map(disks, func(d disk) string { return d.resource }))))
}

// domain is the definition of a guest.
type domain struct {
	Name   string  `xml:"name"`
	UUID   string  `xml:"uuid"`
	Images []image `xml:"devices>disk"`
	Live   *domain `xml:"domain"` // in the status file of a running guest
}

// image is a disk of a guest, or an image in its backing chain.
type image struct {
	Driver struct {
		Type  string `xml:"type,attr"`
		Cache string `xml:"cache,attr"`
	} `xml:"driver"`
	Source struct {
		Dev  string `xml:"dev,attr"`
		File string `xml:"file,attr"`
		Host struct {
			Socket string `xml:"socket,attr"`
		} `xml:"host"`
	} `xml:"source"`
	ReadOnly *struct{} `xml:"readonly"`
	Backing  *image    `xml:"backingStore"`
}

// parse reads the definition or the status file of a guest.
func (h Hook) parse(text io.Reader) (guest, error) {
	def := new(domain)
	if err := xml.NewDecoder(text).Decode(def); err != nil {
		return guest{}, fmt.Errorf("read the definition of the guest: %w", err)
	}
	def = cmp.Or(def.Live, def)
	g := guest{name: def.Name, uuid: def.UUID}
	for _, top := range def.Images {
		written, replicated := h.diskOf(top)
		for i := &top; i != nil; i = i.Backing {
			if d, ok := h.diskOf(*i); ok {
				d.cache = top.Driver.Cache
				d.readOnly = top.ReadOnly != nil
				if !replicated {
					d.overlay = cmp.Or(written.path, "above "+d.path)
				}
				g.disks = append(g.disks, d)
			}
		}
	}
	return g, nil
}

// diskOf reports whether an image is the device or the socket of a resource. A snapshot does not count.
func (h Hook) diskOf(i image) (d disk, ok bool) {
	path, dir := cmp.Or(i.Source.Dev, i.Source.File), h.DeviceDir
	if path == "" {
		path, dir = i.Source.Host.Socket, h.SocketDir
	}
	name := filepath.Base(path)
	resource, _, _ := strings.Cut(name, ".") // before the volume, or the suffix of a socket
	d = disk{resource: resource, path: path, format: cmp.Or(i.Driver.Type, "raw")}
	isSnapshot := strings.Contains(name, "@")
	return d, filepath.Dir(path) == filepath.Clean(dir) && !isSnapshot
}
