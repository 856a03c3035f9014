package setting

import (
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// MaxSpan is the longest replay delay or scrub interval: ten years.
const MaxSpan = 10 * 366 * input.Day

// Pair is a value for a node, a volume or a path.
type Pair[T any] struct {
	Name  string
	Value T
}

// ArchivePolicy is the value of Archive.
type ArchivePolicy struct {
	Target string // can be empty with Off
	Keep   time.Duration
	Off    bool
}

// Units are the names of two systemd units, or DEFAULT. An empty name removes the unit.
type Units struct{ Start, Stop string }

// usage makes err a usage error. format has one verb, for err.
func usage(format string, err error) error {
	if err == nil {
		return nil
	}
	return refusal.Usage(format, err)
}

// IsOff reports whether a word switches a setting off. Programs for YAML 1.1 rewrite off and no as false.
func IsOff(word string) bool {
	return slices.Contains([]string{"off", "no", "none", "false"}, input.Key(word))
}

// offAs returns what a setting has instead of a word that switches it off, and any other word as it is.
func offAs(unset, word string) string { return either(IsOff(word), unset, word) }

func parseSwitch(command string) func([]string) (bool, error) {
	return func(words []string) (bool, error) {
		on, err := input.Switch(offAs("off", words[0]))
		return on, usage(command+": %v", err)
	}
}

func parseFailoverSwitch(words []string) (schema.FailoverSwitch, error) {
	switch on, err := input.Switch(offAs("off", words[0])); {
	case strings.EqualFold(words[0], string(schema.FailoverPause)):
		return schema.FailoverPause, nil
	case err != nil:
		return "", refusal.Usage("set-auto-failover: %q is not on, pause or off", words[0])
	case on:
		return schema.FailoverOn, nil
	}
	return schema.FailoverOff, nil
}

func parsePercent(words []string) (Text, error) {
	n, err := input.Count(strings.TrimSuffix(offAs("0", words[0]), "%"))
	if err != nil || n > 100 {
		return Text{}, refusal.Usage("%q is not a percentage from 0 to 100", words[0])
	}
	return Text{Stored: strconv.Itoa(n)}, nil
}

func parseCount(words []string) (Text, error) {
	n, err := input.Count(offAs("0", words[0]))
	if err != nil {
		return Text{}, refusal.Usage("%q is not a number, 0 or more", words[0])
	}
	return Text{Stored: strconv.Itoa(n)}, nil
}

func parseCopies(words []string) (int, error) {
	n, err := input.Count(words[0])
	if err != nil {
		return 0, refusal.Usage("set-copies: %q is no number", words[0])
	}
	return n, nil
}

func parseLogNumber(words []string) (int, error) {
	n, err := input.Count(words[0])
	if err != nil || n < 1 || n > 999_999_999 {
		return 0, refusal.Usage("%q is not the number of a log", words[0])
	}
	return n, nil
}

func parseBlockSize(words []string) (int64, error) {
	n, err := input.Size(words[0], input.Binary)
	if err == nil {
		n, err = value.ParseBlockSize(strconv.FormatInt(n, 10))
	}
	return n, usage("%v", err)
}

func parseTraffic(classes ...string) func([]string) (Text, error) {
	return func(words []string) (Text, error) {
		class := input.Key(words[0])
		rate, err := trafficLimit(class, offAs("0", words[1]), classes...)
		return Text{Stored: strconv.FormatInt(rate, 10), Key: class, Peer: strings.Join(words[2:], "")}, err
	}
}

// trafficLimit checks class and rate of a limit, and returns the rate in KiB/s. A rate is KiB a second, or a size with
// a unit.
func trafficLimit(class, rate string, classes ...string) (int64, error) {
	if !slices.Contains(classes, class) {
		return 0, refusal.Usage("%q is not one of %s", class, strings.Join(classes, ", "))
	}
	kib, err := input.Count(rate)
	n := int64(kib)
	// Mb would be bits
	if size := strings.TrimSuffix(rate, "/s"); err != nil && strings.ContainsAny(size, "KMGTkmg") && !strings.HasSuffix(size, "b") {
		if n, err = input.Size(size, input.Binary); err != nil {
			return 0, refusal.Usage("%v", err)
		}
		n = max(n/1024, min(n, 1))
	}
	if err != nil || n > math.MaxInt32 {
		return 0, refusal.Usage("%q is not a number of KiB per second, 0 or more, nor a size like 10M", rate)
	}
	return n, nil
}

func parseSyncMode(words []string) (symlinktree.SyncMode, error) {
	m, err := input.SyncMode(offAs("async", strings.Join(words, ",")))
	return m, usage("%v", err)
}

func parseDelay(words []string) (seconds int64, err error) {
	seconds, err = input.WholeSpan(offAs("0", words[0]), time.Second, MaxSpan)
	return seconds, usage("%v", err)
}

func parseInterval(words []string) (time.Duration, error) {
	seconds, err := input.WholeSpan(offAs("0", words[0]), time.Second, MaxSpan)
	return time.Duration(seconds) * time.Second, usage("%v; 0 switches the schedule off", err)
}

// parseObjective returns the seconds of an RPO or RTO target; 0 for off. It refuses the value 0, by which people mean
// the strictest target and not the lack of one.
func parseObjective(words []string) (seconds int64, err error) {
	if IsOff(words[0]) {
		return 0, nil
	}
	seconds, err = ParseDrillSpan(words[0])
	return seconds, usage("%v; off removes the target", err)
}

func parseRetention(words []string) (p schema.RetentionPolicy, err error) {
	if !IsOff(words[0]) {
		p.Keep, err = input.Span(words[0])
	}
	return p, usage("%v; 0 switches retention off", err)
}

func parseArchive(words []string) (w ArchivePolicy, err error) {
	last := words[len(words)-1]
	w = ArchivePolicy{Target: strings.Join(words[:len(words)-1], ""), Off: IsOff(last) || last == "0"}
	switch {
	case w.Off && words[0] == "":
		return w, refusal.Usage("the backup target is empty")
	case w.Off:
		return w, nil
	case len(words) < 2:
		return w, refusal.Usage("set-archive takes a backup target, and then a duration like 7d")
	}
	w.Keep, err = input.Span(last)
	return w, usage("set-archive: %v", err)
}

// parseTarget returns a name and its address, which is empty for none.
func parseTarget(words []string) (Pair[string], error) {
	if words[1] == "" {
		return Pair[string]{}, refusal.Usage("the backup target is empty")
	}
	return Pair[string]{words[0], either(strings.EqualFold(words[1], "none") || strings.EqualFold(words[1], "off"), "", words[1])}, nil
}

func parseHosts(words []string) ([]string, error)   { return barList(strings.Join(words, ",")), nil }
func parseOptional(words []string) (Text, error)    { return Text{Stored: strings.Join(words, "")}, nil }
func parseUnits(words []string) (Units, error)      { return Units{words[0], words[len(words)-1]}, nil }
func parseKey(words []string) (Pair[string], error) { return Pair[string]{words[0], words[1]}, nil }

func parseHostOrNone(words []string) (string, error) {
	return either(words[0] == "none", symlinktree.NoHost, words[0]), nil
}

func parseBackup(words []string) (Pair[[]string], error) {
	return Pair[[]string]{words[0], ResourceList(words[1])}, nil
}

// ResourceList reads a list of resources, or none.
func ResourceList(word string) []string {
	if word == "none" {
		return nil
	}
	return input.Words(word)
}

func parseAdmission(words []string) (token bool, err error) {
	if words[0] != "token" && words[0] != "secret" {
		return false, refusal.Usage("unknown word %q", words[0])
	}
	return words[0] == "token", nil
}

// parseDisk returns a volume and its disk.
func parseDisk(words []string) (Pair[string], error) {
	if name, disk, named := strings.Cut(words[0], "="); named && !filepath.IsAbs(words[0]) {
		return Pair[string]{name, disk}, nil
	}
	return Pair[string]{volume.First, words[0]}, nil
}

// parseLinks returns paths and their values.
func parseLinks(words []string) (links []Pair[string], err error) {
	if len(words)%2 != 0 {
		return nil, refusal.Usage("set-link wants pairs of VALUE PATH")
	}
	for pair := range slices.Chunk(words, 2) {
		if err := symlinktree.ValidNewValue(pair[0]); err != nil {
			return nil, usage("%v", err)
		}
		links = append(links, Pair[string]{pair[1], pair[0]})
	}
	return links, nil
}
