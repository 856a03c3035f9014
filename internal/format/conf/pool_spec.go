package conf

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"mars/internal/format/input"
	"mars/internal/sys/lists"
)

// This file parses and prints the setting "pools" of marsd, so that marsd and marsadm read it alike.

// The kinds of pools.
const (
	DirPool  = "dir"  // sparse files in a directory
	LVMPool  = "lvm"  // logical volumes in a volume group
	ThinPool = "thin" // thin volumes in a thin pool
)

// Pool is the setting of one pool.
type Pool struct {
	Name   string
	Kind   string
	Place  string // the directory, GROUP or GROUP/POOL
	Limit  int64  // of the sizes of all disks together; 0: the space that Place has for them
	Labels map[string]string

	Warnings []string // about words with two meanings, which are read as version 0.3 does
}

const (
	minLimit     = 1 << 20
	maxLabelText = 250 // bytes of all labels as JSON, so that the status of a pool fits into a link
)

var (
	word    = input.Pattern(`^[A-Za-z0-9_][-A-Za-z0-9_]{0,31}$`)
	label   = input.Pattern(`^[A-Za-z0-9_][-A-Za-z0-9_./]{0,62}$`)
	lvmName = input.Pattern(`^[A-Za-z0-9_+][-A-Za-z0-9_+.]*$`)
	// looseUnit matches a limit with a blank before its unit.
	looseUnit = input.Pattern(`(?i)(\slimit=[0-9.]+)\s+([KMGTP]i?B?(?:\s|$))`)
)

// AppendPools adds the pools of a setting to list. Commas separate pools, and each has the form of Spec.String.
func AppendPools(list []Pool, text string) ([]Pool, error) {
	for one := range strings.SplitSeq(text, ",") {
		words := strings.Fields(looseUnit().ReplaceAllString(one, "$1$2"))
		if len(words) == 0 {
			continue
		}
		s, err := parseSpec(words)
		if err != nil {
			return nil, fmt.Errorf("pool %q: %w", words[0], err)
		}
		for _, other := range list {
			if other.Name == s.Name || other.Place == s.Place {
				return nil, fmt.Errorf("the pools %s and %s have the same name or place", other.Name, s.Name)
			}
		}
		list = append(list, s)
	}
	return list, nil
}

func parseSpec(words []string) (Pool, error) {
	s := Pool{Name: words[0], Labels: make(map[string]string)}
	if !word().MatchString(s.Name) {
		return s, errors.New("the first word is a name of at most 32 letters, digits, _ and -, as in: fast lvm=vg")
	}
	// A key in lower case wins over its other spellings, wherever it stands.
	for _, w := range append(lists.Filter(words[1:], hasLowerKey), slices.DeleteFunc(slices.Clone(words[1:]), hasLowerKey)...) {
		key, value, _ := strings.Cut(w, "=")
		if err := s.set(key, value); err != nil {
			return s, fmt.Errorf("%s: %w", w, err)
		}
	}
	switch {
	case s.Kind == "":
		return s, errors.New("it needs dir=DIRECTORY, lvm=GROUP or thin=GROUP/POOL")
	case len(PoolLabelText(s.Labels))+len(`""""`)*len(s.Labels) > maxLabelText:
		return s, errors.New("its labels are too long together")
	}
	s.warnOfMisspeltLimit()
	return s, nil
}

// warnOfMisspeltLimit warns of labels like size=10G and limt=10G. A misspelt place needs no warning: the pool is refused.
func (s *Pool) warnOfMisspeltLimit() {
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		size, err := input.Size(strings.TrimRight(strings.ToUpper(s.Labels[key]), "IB"), input.Binary)
		if err == nil && size >= minLimit && s.Limit == 0 && input.Key(key) != "limit" {
			s.warn("%s=%s is read as a label, so the pool has no limit: did you mean limit=%s?", key, s.Labels[key], input.FormatSize(size))
		}
	}
}

func hasLowerKey(word string) bool {
	key, _, _ := strings.Cut(word, "=")
	return key == strings.ToLower(key)
}

// set reads one word. A place or a limit in another letter case is a label if it can only be that.
func (s *Pool) set(key, value string) (err error) {
	known, next := input.Key(key), *s
	switch known {
	case DirPool, LVMPool, ThinPool:
		err = next.setPlace(known, value)
	case "limit":
		err = next.setLimit(key, value)
	default:
		return s.setLabel(key, value)
	}
	if err == nil {
		*s = next
		return nil
	}
	if key == known {
		return err
	}
	if noLabel := s.setLabel(key, value); noLabel != nil {
		return err
	}
	s.warn("%s=%s is read as a label, not as %s=%s: %v", key, value, known, value, err)
	return nil
}

func (s *Pool) setPlace(kind, place string) error {
	if s.Kind != "" {
		return errors.New("a pool has one place; a comma separates pools")
	}
	s.Kind, s.Place = kind, filepath.Clean(place)
	return s.checkPlace()
}

func (s *Pool) setLimit(key, value string) (err error) {
	if s.Limit != 0 {
		if !hasLowerKey(key) {
			return errors.New("a pool has one limit")
		}
		s.warn("the limit is %s, not %s: the last one counts", value, input.FormatSize(s.Limit))
	}
	if s.Limit, err = input.Size(value, input.Binary); err == nil && s.Limit < minLimit {
		return errors.New("the limit is less than 1M")
	}
	return err
}

func (s *Pool) setLabel(key, value string) error {
	if !label().MatchString(key) || !label().MatchString(value) || s.Labels[key] != "" {
		return errors.New("a label is KEY=VALUE, once for each key, of letters, digits and _ - . /")
	}
	if other := input.Lookup(s.Labels, key); other != "" {
		s.warn("%s=%s is read as a further label, not as a new value for %s=%s", key, value, strings.ToLower(key), other)
	}
	s.Labels[key] = value
	return nil
}

func (s *Pool) warn(format string, args ...any) {
	s.Warnings = append(s.Warnings, "pool "+s.Name+": "+fmt.Sprintf(format, args...))
}

func (s *Pool) checkPlace() error {
	group, thin, _ := strings.Cut(s.Place, "/")
	switch {
	case s.Kind == DirPool && !filepath.IsAbs(s.Place):
		return errors.New("that is no absolute path")
	case s.Kind == LVMPool && !lvmName().MatchString(s.Place):
		return errors.New("that is not the name of a volume group")
	case s.Kind == ThinPool && !(lvmName().MatchString(group) && lvmName().MatchString(thin)):
		return errors.New("that is not GROUP/POOL")
	}
	return nil
}

// String returns NAME KIND=PLACE [limit=SIZE] [KEY=VALUE...].
func (s Pool) String() string {
	text := s.Name + " " + s.Kind + "=" + s.Place
	if s.Limit > 0 {
		text += " limit=" + input.FormatSize(s.Limit)
	}
	return strings.TrimSpace(text + " " + PoolLabelText(s.Labels))
}

// PoolLabelText returns labels as sorted words KEY=VALUE.
func PoolLabelText(labels map[string]string) string {
	words := lists.Map(slices.Sorted(maps.Keys(labels)), func(key string) string { return key + "=" + labels[key] })
	return strings.Join(words, " ")
}
