package desired

import (
	"cmp"
	"strings"

	"mars/cluster/model/service"
	"mars/cluster/model/setting"
	"mars/internal/format/conf"
	"mars/internal/format/volume"
)

// volumesPrefix begins the paths of the size and of the keys of a further volume.
const volumesPrefix = "volumes."

// FilesystemOf returns the key with the file system of a volume. It has the Link of Filesystem.
func FilesystemOf(name string) *Key {
	k := volumeKey(setting.Filesystem.Row, name)
	k.addVolumeField("", func(v *service.Volume) *string { return &v.Filesystem }, byRow(setting.Filesystem))
	return k
}

// MountOf returns the key with the mount of a volume. It has the Link of Mount.
func MountOf(name string) *Key {
	k := volumeKey(setting.Mount.Row, name)
	k.addVolumeField("path", func(v *service.Volume) *string { return &v.Path }, byRow(setting.Mount))
	k.addVolumeField("options", func(v *service.Volume) *string { return &v.Options }, conf.ParseMountOptions)
	k.addVolumeField("owner", func(v *service.Volume) *string { return &v.Owner }, conf.ParseOwner)
	return k
}

// ShortName returns the name of a key without its volume.
func (k *Key) ShortName() string { return strings.TrimPrefix(k.Name, volumesPrefix+k.Volume+".") }

func volumeKey(row *setting.Row, name string) *Key {
	k := &Key{Name: row.Key, Link: row.Links[0].Row, Volume: name}
	if name != volume.First {
		k.Name = volumesPrefix + name + "." + row.Key
	}
	return k
}

func (k *Key) addVolumeField(name string, at func(*service.Volume) *string, parse func(string) (string, error)) {
	set := func(s *Spec, text string) error {
		v := s.Service.Volumes[k.Volume]
		v.Name = k.Volume
		err := checkedWord(func(*Spec) *string { return at(&v) }, parse).parse(s, text)
		s.Service.SetVolume(v)
		return err
	}
	format := func(s *Spec) string {
		v := s.Service.Volumes[k.Volume]
		return cmp.Or(*at(&v), Off)
	}
	k.Fields = append(k.Fields, Field{name, set, format})
}
