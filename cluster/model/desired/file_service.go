package desired

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"mars/internal/format/input"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
)

// volumes reads the further volumes of a resource, unless no resource can have them.
func (r *reader) volumes(of entry, res Resource) {
	entries := r.entries(of, strings.Clone)
	names := []string{volume.First}
	for _, e := range entries {
		names = append(names, e.name)
	}
	if err := volume.CheckNames(names); err != nil {
		r.fail(of, "move some volumes to another resource", "%v", err)
		return
	}
	for _, e := range entries {
		r.volume(e, res)
	}
}

// volume reads a further volume: its size, or a mapping with the size and its keys.
func (r *reader) volume(of entry, res Resource) {
	r.check(of, volume.ValidName(of.name))
	if of.value.Kind != yaml.MappingNode {
		r.size(of, res, of.name)
		return
	}
	for _, e := range r.entries(of, input.Key) {
		switch e.name {
		case "size":
			r.size(e, res, of.name)
		case Filesystem.Name:
			r.value(e, FilesystemOf(of.name), res.Settings)
		case Mount.Name:
			r.value(e, MountOf(of.name), res.Settings)
		default:
			r.unknown(e, []string{"size", Filesystem.Name, Mount.Name})
		}
	}
	if _, given := res.Sizes[of.name]; !given {
		r.fail(of, "add one, like size: 20G", "the volume needs a size")
	}
}

// addressesBySite reads the key address as a mapping.
func (r *reader) addressesBySite(of entry, to Settings) {
	var words []string
	for _, site := range r.entries(of, strings.Clone) {
		r.text(site, func(address string) error {
			words = append(words, site.name+"="+address)
			return nil
		})
	}
	text := strings.Join(words, " ")
	to[Address.Name] = text
	r.check(of, Address.Fields[0].Check(text))
}

// formatVolume is the inverse of reader.volume.
func formatVolume(res Resource, name string) string {
	size := input.FormatSize(res.Sizes[name])
	pairs := []string{"size: " + size}
	for _, k := range res.Settings.Keys() {
		if k.Volume == name {
			pairs = append(pairs, k.ShortName()+": "+formatValue(res.Settings, k))
		}
	}
	if len(pairs) == 1 {
		return size
	}
	return "{" + strings.Join(pairs, ", ") + "}"
}

func formatUnits(text string) string {
	return "[" + strings.Join(lists.Map(strings.Fields(text), quoteValue), ", ") + "]"
}

func formatAddressesBySite(text string) string {
	pairs := lists.Map(strings.Fields(text), func(word string) string {
		site, address, _ := strings.Cut(word, "=")
		return quoteName(site) + ": " + quoteValue(address)
	})
	return "{" + strings.Join(pairs, ", ") + "}"
}
