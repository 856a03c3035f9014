package settings

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"os/user"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"mars/cluster"
	"mars/device"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

func plain[T any](v T) string { return fmt.Sprint(v) }

// text returns a flag whose value is shown as it is stored.
func text[T any](to *T, parse func(string) (T, error)) pflag.Value {
	return input.NewFlag(to, "string", parse, plain)
}

// spanValue is a flag for a duration. It also accepts the spellings that only version 0.3 accepted, so that marsd
// starts after an upgrade.
type spanValue struct {
	pflag.Value
	warning string
}

func duration(to *time.Duration) pflag.Value {
	v := &spanValue{}
	v.Value = input.NewFlag(to, "duration", v.parse, input.FormatDuration)
	return v
}

func (v *spanValue) parse(s string) (time.Duration, error) {
	span, refused := input.Span(s)
	v.warning = ""
	if refused == nil {
		return span, nil
	}
	span, err := input.Span(strings.ToLower(s))
	if err != nil {
		span, err = time.ParseDuration(strings.TrimSpace(s))
	}
	if err != nil {
		return 0, refused
	}
	v.warning = fmt.Sprintf("is read as %s: %v", input.FormatDuration(span), refused)
	return span, nil
}

// group returns a flag for a group of users, by name or number.
func group(to *int) pflag.Value {
	return text(new(string), func(s string) (string, error) {
		number := cmp.Or(s, "0")
		if g, err := user.LookupGroup(s); err == nil {
			number = g.Gid
		}
		id, err := strconv.ParseUint(number, 10, 31)
		if err != nil {
			return "", fmt.Errorf("there is no group %q; give a name from /etc/group, or a number", s)
		}
		*to = int(id)
		return s, nil
	})
}

// secretFile returns the flag for the file of the cluster secret. It wins over a secret in MARS_SECRET.
func secretFile(node *cluster.Config) pflag.Value {
	return text(&node.SecretFile, func(s string) (string, error) {
		node.Secret = ""
		return s, nil
	})
}

func onOff(f *pflag.FlagSet, to *bool, name, usage string) {
	f.VarPF(input.NewFlag(to, "bool", input.Switch, plain), name, "", usage).NoOptDefVal = "true"
}

// parsePort reads ADDR:PORT, or nothing.
func parsePort(s string) (string, error) {
	s = strings.TrimSpace(s)
	if _, port, err := net.SplitHostPort(s); s != "" {
		if n, nerr := strconv.Atoi(port); err != nil || nerr != nil || n < 1 || n > 65535 {
			return "", fmt.Errorf("%q is not ADDR:PORT, like 127.0.0.1:7780", s)
		}
	}
	return s, nil
}

// choice returns a flag with one of several words.
func choice(to *string, words ...string) pflag.Value {
	return text(to, func(s string) (string, error) { return parseChoice(s, words...) })
}

func parseChoice(s string, words ...string) (string, error) {
	if !slices.Contains(words, input.Key(s)) {
		return "", fmt.Errorf("%q is none of %s", s, strings.Join(words, ", "))
	}
	return input.Key(s), nil
}

func compression(always *bool) pflag.Value {
	return text(new("auto"), func(s string) (string, error) {
		word, err := parseChoice(s, "auto", "always")
		*always = word == "always"
		return word, err
	})
}

func parseDurability(s string) (device.Durability, error) {
	return device.ParseDurability(input.Key(s))
}

func logLevel(to *slog.Level) pflag.Value {
	return input.NewFlag(to, "string", func(s string) (level slog.Level, err error) {
		if level.UnmarshalText([]byte(strings.TrimSpace(s))) != nil {
			err = fmt.Errorf("%q is none of debug, info, warn, error", s)
		}
		return level, err
	}, func(level slog.Level) string { return input.Key(level.String()) })
}

func parseNodeName(s string) (string, error) {
	if err := symlinktree.ValidName(s); err != nil {
		return "", fmt.Errorf("node name: %w", err)
	}
	return s, nil
}

// wordList returns a flag for words that are separated by commas or blanks. Each use of the flag adds to the list.
func wordList(to *[]string, check func(word string) error) pflag.Value {
	return input.NewFlag(to, "stringSlice", func(s string) ([]string, error) {
		words := input.Words(s)
		for _, w := range words {
			if err := check(w); err != nil {
				return nil, err
			}
		}
		return append(*to, words...), nil
	}, func(words []string) string { return "[" + strings.Join(words, ",") + "]" })
}

// poolList is the value of --pools. Each use of the flag adds to the list.
type poolList []conf.Pool

func (l *poolList) with(s string) (poolList, error) { return conf.AppendPools(*l, s) }

func (l poolList) String() string {
	return strings.Join(lists.Map(l, conf.Pool.String), ", ")
}

// checkHostName refuses a word that the Host header of no request can have.
func checkHostName(name string) error {
	if strings.ContainsAny(name, ":/;*") {
		return fmt.Errorf("%q is not a host name: write it without scheme, port and wildcard", name)
	}
	return nil
}

// checkDiskPattern refuses a pattern that the path of no disk can match.
func checkDiskPattern(pattern string) error {
	if _, err := path.Match(pattern, ""); err != nil || !path.IsAbs(pattern) {
		return fmt.Errorf("%q is not a pattern for the paths of disks, like /dev/ssd/*", pattern)
	}
	return nil
}
