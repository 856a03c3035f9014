package service

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// Spec is the desired state of the service of a resource. It is the same on all nodes.
type Spec struct {
	Volumes   []Volume // those with a key; a mount point comes before those below it
	Units     []string // in the order of their start
	Addresses conf.Addresses
	Check     schema.HealthCheck // as declared; see CheckInForce
	Hold      schema.ServiceHold
	Broken    string // what is wrong with a link; the Spec lacks its value
}

// Volume has the keys of one volume.
type Volume struct {
	Name       string `json:"name,omitempty"`
	Filesystem string `json:"filesystem,omitempty"` // "": marsd neither makes nor grows one
	schema.Mount
}

// FilesystemLink returns the link with the type of the file system of a volume.
func FilesystemLink(r symlinktree.Resource, name string) *schema.Link[string] {
	if name == volume.First {
		return schema.Filesystem.Of(r)
	}
	return schema.VolumeFilesystem.Of(r, name)
}

// MountLink returns the link with the mount of a volume.
func MountLink(r symlinktree.Resource, name string) *schema.Link[schema.Mount] {
	if name == volume.First {
		return schema.ServiceMount.Of(r)
	}
	return schema.VolumeMount.Of(r, name)
}

// Wanted returns the keys that are in force. Templates replace keys that only describe volumes.
func Wanted(t schema.Reader, r symlinktree.Resource) Spec {
	w := Declared(t, r)
	if w.HasOnlyVolumes() && schema.StartUnit.Of(r).Get(t) != "" {
		return Spec{}
	}
	return w
}

// Declared reads the keys of a resource.
func Declared(t schema.Reader, r symlinktree.Resource) Spec {
	var w Spec
	for _, name := range volumeNames(t, r) {
		v := Volume{Name: name}
		v.Filesystem = read(t, FilesystemLink(r, name), conf.ParseFilesystem, &w.Broken)
		v.Mount = read(t, MountLink(r, name), ParseMount, &w.Broken)
		if v.HasKeys() {
			w.Volumes = append(w.Volumes, v)
		}
	}
	slices.SortStableFunc(w.Volumes, func(a, b Volume) int { return strings.Compare(a.Path, b.Path) })
	w.Units = read(t, schema.ServiceUnits.Of(r), conf.ParseUnits, &w.Broken)
	w.Addresses = read(t, schema.ServiceAddress.Of(r), conf.ParseAddresses, &w.Broken)
	w.Check = checkOf(t, r)
	w.Hold = holdOf(t, r)
	return w
}

// volumeNames includes the first volume of a resource that is only ordered.
func volumeNames(t schema.Reader, r symlinktree.Resource) []string {
	names := []string{volume.First}
	for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
		if v.Name != volume.First {
			names = append(names, v.Name)
		}
	}
	return names
}

// read returns the checked value of a link. If the check fails, it returns the zero value and sets broken.
func read[S, T any](t schema.Reader, link *schema.Link[S], parse func(S) (T, error), broken *string) (none T) {
	if !link.Exists(t) {
		return none
	}
	checked, err := parse(link.Get(t))
	if err != nil {
		*broken = fmt.Sprintf("the link %s is broken: %.120s", path.Base(link.Path), err)
		return none
	}
	return checked
}

// holdOf takes a link that cannot be read for the strictest hold.
func holdOf(t schema.Reader, r symlinktree.Resource) schema.ServiceHold {
	link := schema.ServiceHeld.Of(r)
	hold := link.Get(t)
	if link.Exists(t) && hold.Reason != schema.HoldRestored {
		hold.Reason = schema.HoldArchive
	}
	return hold
}

// ParseMount checks a mount, and returns its usual form.
func ParseMount(given schema.Mount) (m schema.Mount, err error) {
	if m.Path, err = conf.ParseMountPath(given.Path); err != nil {
		return m, err
	}
	if m.Options, err = conf.ParseMountOptions(given.Options); err != nil {
		return m, err
	}
	if given.Owner != "" {
		m.Owner, err = conf.ParseOwner(given.Owner)
	}
	return m, err
}

// HasKeys reports whether the volume has a file system or a mount.
func (v Volume) HasKeys() bool { return v.Filesystem != "" || v.Path != "" }

// Exists reports whether the resource has one of the keys.
func (w Spec) Exists() bool {
	return len(w.Volumes) > 0 || len(w.Units) > 0 || len(w.Addresses) > 0 || w.Broken != ""
}

// HasOnlyVolumes reports whether the resource has file systems or mounts, but neither units nor an address.
func (w Spec) HasOnlyVolumes() bool {
	return len(w.Volumes) > 0 && len(w.Units) == 0 && len(w.Addresses) == 0
}

// IsHeld reports whether a part of the service waits for marsadm start-service.
func (w Spec) IsHeld() bool {
	if w.Hold.Reason == schema.HoldRestored {
		return len(w.Units) > 0 || len(w.Addresses) > 0
	}
	return w.Hold.Reason != "" && w.Exists()
}

// Volume returns the keys of a volume.
func (w Spec) Volume(name string) Volume {
	for _, v := range w.Volumes {
		if v.Name == name {
			return v
		}
	}
	return Volume{Name: name}
}

// Digest changes with the hold, and with each key but the health check. It is equal on all nodes, and empty without
// keys.
func (w Spec) Digest() string {
	if !w.Exists() {
		return ""
	}
	return digest(w.Volumes, w.Units, w.Addresses, w.Hold, w.Broken != "")
}

// AllowanceDigest returns the value of schema.Allowance for the words of the setting.
func AllowanceDigest(words []string) string {
	if len(words) == 0 {
		return ""
	}
	return digest(words)
}

func digest(values ...any) string {
	text, _ := json.Marshal(values) // it cannot fail for the types of this package
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:6])
}
