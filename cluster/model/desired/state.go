package desired

import (
	"encoding/json"
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// State is the desired state of a cluster, as cluster.yaml describes it.
type State struct {
	Voters    *Voters  // nil: they stay
	Defaults  Settings // nil: they stay
	Resources []Resource
	Lines     map[string]int // by a path like resources.db.size
}

// Voters names the voters, or only their number. The zero value means none.
type Voters struct {
	Nodes []string
	Count int // without Nodes
}

// Resource is one resource of a State.
type Resource struct {
	Name     symlinktree.Resource
	Sizes    map[string]int64 // bytes, by volume
	Settings Settings
}

// SizeKey returns the path of the size of a volume below its resource.
func SizeKey(name string) string {
	if name == volume.First {
		return "size"
	}
	return volumesPrefix + name
}

// Defaults returns the stored defaults.
func Defaults(t schema.Reader) Settings {
	return Settings(schema.NewResources.Get(t)).Without((*Key).IsOfService)
}

// SizesOf returns the sizes of the volumes of a resource, also if it is only requested; none if it does not exist.
func SizesOf(t schema.Reader, r symlinktree.Resource) map[string]int64 {
	sizes := map[string]int64{}
	if size := schema.Placed.Of(r).Get(t).Size; size > 0 {
		sizes[volume.First] = size
	}
	for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
		if v.Size > 0 {
			sizes[v.Name] = v.Size
		}
	}
	return sizes
}

// Read returns the state of a cluster. Each resource has the keys in which it differs from a new one.
func Read(t symlinktree.Reader) State {
	st := State{Voters: &Voters{Nodes: schema.Voters.Get(t).Nodes}, Defaults: Defaults(t)}
	fresh := Initial().With(st.Defaults)
	for _, r := range symlinktree.Resources(t) {
		if sizes, spec := SizesOf(t, r), SpecOf(t, r); len(sizes) > 0 {
			st.Resources = append(st.Resources, Resource{r, sizes, spec.Settings(spec.Differing(fresh)...)})
		}
	}
	return st
}

// Stored is what an archive stores beside the data of a resource.
type Stored struct {
	Version  int      `json:"version"`
	Settings Settings `json:"settings"`
	Members  int      `json:"members,omitempty"` // of a resource without a number of copies
	Defaults Settings `json:"defaults,omitempty"`
	Voters   []string `json:"voters,omitempty"`

	// SafeDefaults is false in documents of the versions up to 0.7. They have off for sync-durable, auto-resync and
	// verify-interval also if the user has not chosen that, and leave out min-copies if it is 1.
	SafeDefaults bool `json:"safe_defaults,omitempty"`

	Origin *schema.ContentOrigin `json:"origin,omitempty"` // nil: it is not known
}

// storedVersion changes only when a key changes its meaning. Readers ignore unknown keys.
const storedVersion = 1

// Document returns the Stored of a resource as JSON.
func Document(t symlinktree.Reader, r symlinktree.Resource) []byte {
	spec := SpecOf(t, r)
	d := Stored{Version: storedVersion, Settings: spec.Settings(spec.StoredKeys()...), Defaults: Defaults(t), Voters: schema.Voters.Get(t).Nodes}
	d.SafeDefaults = true
	d.Origin = schema.OriginOf(t, r)
	if spec.Copies.Copies == 0 {
		d.Members = len(symlinktree.Members(t, r))
	}
	text, _ := json.Marshal(d) // it cannot fail for these fields
	return text
}

// ParseDocument reads a result of Document.
func ParseDocument(text []byte) (d Stored, err error) {
	if err := json.Unmarshal(text, &d); err != nil {
		return d, err
	}
	if d.Version != storedVersion {
		return d, fmt.Errorf("this release reads version %d, not %d", storedVersion, d.Version)
	}
	if err := d.Settings.Check(); err != nil {
		return d, err
	}
	if !d.SafeDefaults {
		delete(d.Settings, SyncDurable.Name)
		delete(d.Settings, AutoResync.Name)
		if d.Settings[VerifyInterval.Name] == Off {
			delete(d.Settings, VerifyInterval.Name)
		}
		if Initial().With(d.Settings).TakesDefaultMinCopies() {
			d.Settings[AutoFailover.Name+".min-copies"] = "1"
		}
	}
	return d, d.Defaults.Check()
}
