package desired

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/setting"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// Key is a setting of a resource in cluster.yaml.
type Key struct {
	Name   string
	Link   *schema.Row
	Fields []Field // the main value, and then the options of its command
	Volume string  // the further volume that it concerns; such a key is not in Keys
}

// Field is one value of a key.
type Field struct {
	Name   string // in a mapping; empty if the key has no options
	parse  func(*Spec, string) error
	format func(*Spec) string
}

// Keys has all keys, in the order of an export.
var Keys []*Key

// The keys.
var (
	BlockSize = keyOf(setting.BlockSize.Row, field("", func(s *Spec) *int64 { return &s.BlockSize }, byRow(setting.BlockSize),
		func(n int64) string { return strconv.FormatInt(cmp.Or(n, symlinktree.DefaultBlockSize), 10) }))
	Copies = keyOf(setting.Copies.Row,
		optional("", "manual", func(s *Spec) *int { return &s.Copies.Copies }, positive, strconv.Itoa))
	Pool         = key("pool", Copies.Link, reference("", func(s *Spec) *string { return &s.Copies.Pool }))
	Spread       = key("spread", Copies.Link, reference("", func(s *Spec) *string { return &s.Copies.Spread }))
	replaceAfter = key("replace-after", Copies.Link, seconds("", func(s *Spec) *int64 { return &s.Copies.ReplaceAfter }))
	SyncMode     = keyOf(setting.SyncMode.Row, field("", func(s *Spec) *symlinktree.SyncMode { return &s.SyncMode },
		byRow(setting.SyncMode), func(m symlinktree.SyncMode) string { return strings.ReplaceAll(m.String(), ",", " ") }))
	SyncDurable  = switchOf(setting.SyncDurable, func(s *Spec) *bool { return &s.SyncDurable })
	AutoFailover = keyOf(setting.AutoFailover.Row,
		field("switch", func(s *Spec) *schema.FailoverSwitch { return &s.Failover.Switch }, byRow(setting.AutoFailover),
			func(sw schema.FailoverSwitch) string { return cmp.Or(string(sw), Off) }),
		span("max-loss", func(s *Spec) *time.Duration { return &s.Failover.MaxLoss }),
		span("after", func(s *Spec) *time.Duration { return &s.Failover.After }),
		span("drop-after", func(s *Spec) *time.Duration { return &s.Failover.DropAfter }),
		field("to", func(s *Spec) *[]string { return &s.Failover.To }, parseHosts,
			func(hosts []string) string { return cmp.Or(strings.Join(hosts, " "), "all") }),
		field("min-copies", func(s *Spec) *int { return &s.Failover.MinCopies }, parseMinCopies,
			formatMinCopies))
	AutoResync     = switchOf(setting.AutoResync, func(s *Spec) *bool { return &s.AutoResync })
	Follow         = switchOf(setting.Follow, func(s *Spec) *bool { return &s.Follow })
	Activation     = switchOf(setting.Activation, func(s *Spec) *bool { return &s.Activation })
	Checksums      = switchOf(setting.Checksums, func(s *Spec) *bool { return &s.Checksums })
	VerifyInterval = keyOf(setting.VerifyInterval.Row, seconds("", func(s *Spec) *int64 { return &s.VerifyInterval }))
	CheckLimits    = keyOf(setting.CheckLimits.Row, field("", func(s *Spec) *setting.Text { return &s.CheckLimits }, parseLimits,
		func(t setting.Text) string { return cmp.Or(strings.ReplaceAll(t.Stored, ",", " "), "default") }))
	RPO = objectiveOf(setting.RPO, func(s *Spec) *int64 { return &s.RPO })
	RTO = objectiveOf(setting.RTO, func(s *Spec) *int64 { return &s.RTO })

	Rehearse = keyOf(setting.Rehearse.Row,
		drillSpan("every", Off, func(s *Spec) *int64 { return &s.Drills.Every }),
		optional("check", Off, func(s *Spec) *string { return &s.Drills.Check }, conf.ParseDrillName, strings.Clone),
		drillSpan("timeout", "default", func(s *Spec) *int64 { return &s.Drills.Timeout }))
	Retention = key(setting.Retention.Row.Key, schema.WantedRetention.Row,
		span("keep", func(s *Spec) *time.Duration { return &s.Retention.Keep }),
		optional("daily", Off, func(s *Spec) *int { return &s.Retention.Daily }, input.Count, strconv.Itoa),
		optional("max-size", Off, func(s *Spec) *int64 { return &s.Retention.MaxSize }, parseSize, input.FormatSize))
	Archive = key(setting.Archive.Row.Key, schema.WantedArchive.Row,
		reference("target", func(s *Spec) *string { return &s.Archive.Target }),
		seconds("keep", func(s *Spec) *int64 { return &s.Archive.Keep }),
		optional("daily", Off, func(s *Spec) *int { return &s.Archive.Daily }, input.Count, strconv.Itoa),
		seconds("lock", func(s *Spec) *int64 { return &s.Archive.Lock }),
		seconds("interval", func(s *Spec) *int64 { return &s.Archive.Interval }))

	Filesystem = register(FilesystemOf(volume.First))
	Mount      = register(MountOf(volume.First))
	Units      = keyOf(setting.ServiceUnits.Row, checkedWord(func(s *Spec) *string { return &s.Service.Units }, byRow(setting.ServiceUnits)))
	Address    = keyOf(setting.ServiceAddress.Row, checkedWord(func(s *Spec) *string { return &s.Service.Address }, byRow(setting.ServiceAddress)))

	HealthCheck = keyOf(setting.HealthCheck.Row,
		optional("name", Off, func(s *Spec) *string { return &s.Service.Check.Name }, byRow(setting.HealthCheck), strings.Clone),
		checkSpan("every", func(s *Spec) *int64 { return &s.Service.Check.Every }),
		checkSpan("timeout", func(s *Spec) *int64 { return &s.Service.Check.Timeout }),
		checkSpan("restart-timeout", func(s *Spec) *int64 { return &s.Service.Check.RestartTimeout }))
)

// Off is the value that turns off a setting.
const Off = "off"

// MinCopiesSyntax is the format in which cluster.yaml states a value of min-copies.
const MinCopiesSyntax = "auto-failover: {min-copies: %d}"

// Path returns the name of a field in Settings.
func (k *Key) Path(f Field) string {
	if f.Name == k.Fields[0].Name {
		return k.Name
	}
	return k.Name + "." + f.Name
}

// Check returns an error if the field cannot have a text.
func (f Field) Check(text string) error { return f.parse(new(Spec), text) }

// parseSize refuses a unit in lower case, which means 1000 to marsadm and 1024 to LVM.
func parseSize(text string) (int64, error) { return input.Size(text, input.Binary) }

func key(name string, link *schema.Row, fields ...Field) *Key {
	return register(&Key{Name: name, Link: link, Fields: fields})
}

func register(k *Key) *Key {
	Keys = append(Keys, k)
	return k
}

func keyOf(row *setting.Row, fields ...Field) *Key { return key(row.Key, row.Links[0].Row, fields...) }

func switchOf(s setting.Setting[bool], at func(*Spec) *bool) *Key {
	return keyOf(s.Row, optional("", Off, at, byRow(s), func(bool) string { return "on" }))
}

func objectiveOf(s setting.Setting[int64], at func(*Spec) *int64) *Key {
	return keyOf(s.Row, optional("", Off, at, byRow(s), func(n int64) string { return input.FormatSpan(time.Duration(n) * time.Second) }))
}

func byRow[T any](s setting.Setting[T]) func(string) (T, error) {
	return func(text string) (T, error) { return s.Parse([]string{text}) }
}

func field[T any](name string, at func(*Spec) *T, parse func(string) (T, error), format func(T) string) Field {
	return Field{name, func(s *Spec, text string) (err error) {
		*at(s), err = parse(text)
		return err
	}, func(s *Spec) string { return format(*at(s)) }}
}

// optional returns a field whose zero value is written as a word. The words that turn a setting off mean the same.
func optional[T comparable](name, none string, at func(*Spec) *T, parse func(string) (T, error), format func(T) string) Field {
	var zero T
	return field(name, at, func(text string) (T, error) {
		if input.Key(text) == none || setting.IsOff(text) {
			return zero, nil
		}
		return parse(text)
	}, func(v T) string {
		if v == zero {
			return none
		}
		return format(v)
	})
}

func checkedWord(at func(*Spec) *string, parse func(string) (string, error)) Field {
	return optional("", Off, at, parse, strings.Clone)
}

// reference is a field with the name of a pool, a label or a backup target. These can be called no or none, which only
// the cluster can tell. Programs for YAML 1.1 rewrite off as false.
func reference(name string, at func(*Spec) *string) Field {
	return field(name, at, func(text string) (string, error) {
		if word := input.Key(text); word == Off || word == "false" {
			return "", nil
		}
		return text, nil
	}, func(text string) string { return cmp.Or(text, Off) })
}

// span returns a field for a duration. It needs a unit, also where the command counts seconds, because in cluster.yaml
// 7 could mean days.
func span(name string, at func(*Spec) *time.Duration) Field {
	return optional(name, Off, at, input.Span, input.FormatSpan)
}

func seconds(name string, at func(*Spec) *int64) Field {
	return optional(name, Off, at, func(text string) (int64, error) {
		if _, err := input.Span(text); err != nil {
			return 0, err
		}
		return input.WholeSpan(text, time.Second, setting.MaxSpan)
	}, func(n int64) string { return input.FormatSpan(time.Duration(n) * time.Second) })
}

func drillSpan(name, none string, at func(*Spec) *int64) Field {
	return optional(name, none, at, setting.ParseDrillSpan, func(n int64) string { return input.FormatSpan(time.Duration(n) * time.Second) })
}

func positive(text string) (int, error) {
	n, err := input.Count(text)
	if err == nil && n == 0 {
		err = errors.New("the least number is 1")
	}
	return n, err
}

func parseMinCopies(text string) (int, error) {
	switch {
	case text == "": // the option is omitted
		return 0, nil
	case setting.IsOff(text):
		return 1, nil
	}
	return positive(text)
}

func formatMinCopies(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

func parseLimits(text string) (setting.Text, error) {
	return setting.CheckLimits.Parse(input.Words(text))
}

func parseHosts(text string) (hosts []string, err error) {
	if text == "all" {
		return nil, nil
	}
	hosts = slices.Compact(slices.Sorted(slices.Values(input.List(text))))
	for _, host := range hosts {
		if err := symlinktree.ValidName(host); err != nil {
			return hosts, err
		}
	}
	return hosts, nil
}
