package desired

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/model/drill"
	"mars/cluster/model/failover"
	"mars/cluster/model/policy"
	"mars/cluster/model/pool"
	"mars/cluster/model/service"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Spec has the values of all keys.
type Spec struct {
	BlockSize          int64
	Copies             schema.CopyPolicy
	SyncMode           symlinktree.SyncMode
	SyncDurable        bool
	Failover           schema.FailoverSettings
	AutoResync         bool
	Follow, Activation bool
	Checksums          bool
	VerifyInterval     int64 // seconds
	CheckLimits        setting.Text
	RPO, RTO           int64 // seconds; 0: not set
	Drills             schema.DrillSchedule
	Retention          schema.RetentionPolicy
	Archive            schema.ArchiveWish
	Service            Service
}

// Initial returns the values of a new resource in pools, without defaults.
func Initial() Spec {
	return Spec{
		Copies: schema.CopyPolicy{Copies: 2}, SyncDurable: true, AutoResync: true,
		Checksums: true, VerifyInterval: schema.DefaultVerifyInterval,
	}
}

// SpecOf reads the values of a resource.
func SpecOf(t schema.Reader, r symlinktree.Resource) Spec {
	s := Spec{
		BlockSize: schema.BlockSize.Of(r).Get(t), Copies: pool.PolicyOf(t, r), SyncMode: schema.SyncMode.Of(r).Get(t),
		Failover: schema.AutoFailover.Of(r).Get(t), Follow: schema.Follow.Of(r).Get(t), Activation: !schema.Activation.Of(r).Is(t, false),
		VerifyInterval: schema.VerifyInterval.Of(r).Get(t), Retention: schema.WantedRetention.Of(r).Get(t), Archive: schema.WantedArchive.Of(r).Get(t),
		SyncDurable: schema.SyncDurable.Of(r).Get(t), AutoResync: schema.AutoResync.Of(r).Get(t), Service: serviceOf(service.Declared(t, r)),
		Drills: drill.ScheduleOf(t, r), Checksums: schema.Checksums.Of(r).Get(t),
		RPO: schema.RPO.Of(r).Get(t), RTO: schema.RTO.Of(r).Get(t),
	}
	s.CheckLimits, _ = parseLimits(schema.CheckLimits.Of(r).Get(t)) // broken limits do not count
	if s.BlockSize == 0 {
		s.BlockSize = schema.Placed.Of(r).Get(t).Block
	}
	s.Failover.MinCopies, s.Failover.MinCopiesIsDefault = failover.ChosenMinCopies(t, r), false
	if s.Failover.Flapped { // the pause is not desired state, and a scheduled apply must not cancel it
		s.Failover.Switch = schema.FailoverOn
	} else if !s.Failover.Enabled() {
		s.Failover = schema.FailoverSettings{}
	}
	return s
}

// Synchronous reports whether the sync mode is sync.
func (s Spec) Synchronous() bool { return s.SyncMode.IsSynchronous() }

// TakesDefaultMinCopies reports whether min-copies applies, and has no chosen value.
func (s Spec) TakesDefaultMinCopies() bool {
	return s.Synchronous() && s.Failover.Enabled() && s.Failover.MinCopies == 0
}

// Settings has the texts of some keys, by Key.Path. An option that is missing beside its key is unset.
type Settings map[string]string

// With returns s with the keys that the settings have. It ignores texts that fail Settings.Check, and the options of a key
// that is off.
func (s Spec) With(settings Settings) Spec {
	for _, k := range settings.Keys() {
		for i, f := range k.Fields {
			text, given := settings[k.Path(f)]
			if !given || (i > 0 && k.Fields[0].format(&s) == Off) {
				text = f.format(new(Spec))
			}
			next := s
			if f.parse(&next, text) == nil {
				s = next
			}
		}
	}
	return s
}

// Settings returns the texts of keys.
func (s Spec) Settings(keys ...*Key) Settings {
	if policy.Span(s.Archive.Interval) == policy.DefaultInterval {
		s.Archive.Interval = 0
	}
	texts := Settings{}
	for _, k := range keys {
		for i, f := range k.Fields {
			if text := f.format(&s); i == 0 || (texts[k.Name] != Off && text != f.format(new(Spec))) {
				texts[k.Path(f)] = text
			}
		}
	}
	return texts
}

// Differing returns the keys with other values in the two.
func (s Spec) Differing(other Spec) []*Key {
	keys := keysWith(append(s.volumeNames(), other.volumeNames()...))
	return slices.DeleteFunc(keys, func(k *Key) bool { return maps.Equal(s.Settings(k), other.Settings(k)) })
}

// Text returns the value of a key for a message.
func (s Spec) Text(k *Key) string { return s.Settings(k).Text(k, strings.Clone) }

// Has reports whether the settings have a key.
func (s Settings) Has(k *Key) bool { return s[k.Name] != "" }

// Keys returns the keys that the settings have.
func (s Settings) Keys() []*Key {
	return slices.DeleteFunc(keysWith(s.volumeNames()), func(k *Key) bool { return !s.Has(k) })
}

// Over returns the settings together with the other keys of the defaults, in their usual form.
func (s Settings) Over(defaults Settings) Settings {
	return Spec{}.With(defaults).With(s).Settings(append(s.Keys(), defaults.Keys()...)...)
}

// Without returns the settings without the keys that match.
func (s Settings) Without(match func(*Key) bool) Settings {
	return Spec{}.With(s).Settings(slices.DeleteFunc(s.Keys(), match)...)
}

// Check returns an error for a text that is no value of its key.
func (s Settings) Check() error {
	for _, k := range s.Keys() {
		for _, f := range k.Fields {
			if text, given := s[k.Path(f)]; given && f.Check(text) != nil {
				return fmt.Errorf("%s: %v", k.Path(f), f.Check(text))
			}
		}
	}
	return nil
}

// Text returns the main value of a key, or a mapping with its options; "" if the key is missing.
func (s Settings) Text(k *Key, quote func(string) string) string {
	var pairs []string
	for _, f := range k.Fields {
		if text := s[k.Path(f)]; text != "" {
			pairs = append(pairs, f.Name+": "+quote(text))
		}
	}
	if len(pairs) > 1 {
		return "{" + strings.Join(pairs, ", ") + "}"
	}
	return quote(s[k.Name])
}
