package desired

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/service"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// Service has the values of the keys of a service. An empty text means off.
type Service struct {
	Volumes map[string]service.Volume // by name; copies of a Spec share the map, so only SetVolume changes it
	Units   string                    // as in the link
	Address string                    // as in the link
	Check   schema.HealthCheck
}

func serviceOf(w service.Spec) Service {
	s := Service{Units: strings.Join(w.Units, " "), Address: w.Addresses.String(), Check: w.Check}
	for _, v := range w.Volumes {
		s.SetVolume(v)
	}
	return s
}

// SetVolume replaces the keys of a volume.
func (s *Service) SetVolume(v service.Volume) {
	volumes := map[string]service.Volume{}
	maps.Copy(volumes, s.Volumes)
	volumes[v.Name] = v
	s.Volumes = volumes
}

// checkSpan returns a field for a duration of the health check.
func checkSpan(name string, at func(*Spec) *int64) Field {
	const unset = "default"
	parse := func(text string) (int64, error) {
		if input.Key(text) == unset {
			return 0, nil
		}
		return ParseCheckSpan(text)
	}
	format := func(seconds int64) string {
		if seconds == 0 {
			return unset
		}
		return input.FormatSpan(time.Duration(seconds) * time.Second)
	}
	return field(name, at, parse, format)
}

// ParseCheckSpan returns the seconds of a duration of the health check. It needs a unit, like each span of cluster.yaml.
func ParseCheckSpan(text string) (int64, error) {
	span, err := input.Span(text)
	if err != nil {
		return 0, err
	}
	if span < time.Second {
		return 0, errors.New("the least duration is 1s")
	}
	return input.WholeSpan(text, time.Second, service.MaxCheckSpan)
}

// IsOfService reports whether the key describes a service. Its value belongs to one application, so it has no default.
func (k *Key) IsOfService() bool {
	return k.Link == Filesystem.Link || k.Link == Mount.Link || k == Units || k == Address || k == HealthCheck
}

// ServiceKeys returns the keys of the service that are not off.
func (s Spec) ServiceKeys() []*Key { return Spec{Service: s.Service}.Differing(Spec{}) }

// StoredKeys returns the keys that an archive stores: those of the service that are not off, and all others.
func (s Spec) StoredKeys() []*Key {
	return append(slices.DeleteFunc(slices.Clone(Keys), (*Key).IsOfService), s.ServiceKeys()...)
}

// keysWith returns Keys, and then the keys of the further ones among some volumes.
func keysWith(volumes []string) []*Key {
	keys := slices.Clone(Keys)
	slices.Sort(volumes)
	for _, name := range slices.Compact(volumes) {
		if name != volume.First {
			keys = append(keys, FilesystemOf(name), MountOf(name))
		}
	}
	return keys
}

func (s Spec) volumeNames() []string { return slices.Collect(maps.Keys(s.Service.Volumes)) }

func (s Settings) volumeNames() (names []string) {
	for path := range s {
		rest, ofVolume := strings.CutPrefix(path, volumesPrefix)
		name, _, _ := strings.Cut(rest, ".")
		if ofVolume && volume.ValidName(name) == nil {
			names = append(names, name)
		}
	}
	return names
}
