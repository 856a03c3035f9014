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
	"unicode"

	"github.com/spf13/pflag"

	"mars/cluster"
	"mars/device"
	"mars/internal/format/input"
	"mars/internal/format/poolspec"
	"mars/symlinktree"
)

// durationValue is a flag for a span of time.
type durationValue time.Duration

func (v *durationValue) Set(s string) error {
	d, err := input.Duration(s)
	if err == nil {
		*v = durationValue(d)
	}
	return err
}
func (v *durationValue) String() string { return input.FormatDuration(time.Duration(*v)) }
func (v *durationValue) Type() string   { return "duration" }

// groupValue is a flag for a group of users, by name or number.
type groupValue struct {
	id   *int
	name string
}

func (v *groupValue) Set(s string) error {
	number := cmp.Or(s, "0")
	if g, err := user.LookupGroup(s); err == nil {
		number = g.Gid
	}
	id, err := strconv.ParseUint(number, 10, 31)
	if err != nil {
		return fmt.Errorf("there is no group %q; give a name from /etc/group, or a number", s)
	}
	*v.id, v.name = int(id), s
	return nil
}
func (v *groupValue) String() string { return v.name }
func (v *groupValue) Type() string   { return "string" }

// secretValue is the flag for the file of the cluster secret. It wins over a secret in MARS_SECRET.
type secretValue struct{ node *cluster.Config }

func (v secretValue) Set(s string) error {
	v.node.SecretFile, v.node.Secret = s, ""
	return nil
}
func (v secretValue) String() string {
	if v.node == nil { // pflag asks a zero value
		return ""
	}
	return v.node.SecretFile
}
func (v secretValue) Type() string { return "string" }

// switchValue is a flag that is on or off.
type switchValue bool

func (v *switchValue) Set(s string) error {
	switch strings.ToLower(strings.TrimSpace(s)) {
	case "1", "t", "true", "yes", "on":
		*v = true
	case "0", "f", "false", "no", "off":
		*v = false
	default:
		return fmt.Errorf("%q is neither on nor off", s)
	}
	return nil
}
func (v *switchValue) String() string { return strconv.FormatBool(bool(*v)) }
func (v *switchValue) Type() string   { return "bool" }

func onOff(f *pflag.FlagSet, to *bool, name, usage string) {
	f.VarPF((*switchValue)(to), name, "", usage).NoOptDefVal = "true"
}

// portValue is a flag for ADDR:PORT, or nothing.
type portValue string

func (v *portValue) Set(s string) error {
	s = strings.TrimSpace(s)
	if _, port, err := net.SplitHostPort(s); s != "" {
		if n, nerr := strconv.Atoi(port); err != nil || nerr != nil || n < 1 || n > 65535 {
			return fmt.Errorf("%q is not ADDR:PORT, like 127.0.0.1:7780", s)
		}
	}
	*v = portValue(s)
	return nil
}
func (v *portValue) String() string { return string(*v) }
func (v *portValue) Type() string   { return "string" }

// choiceValue is a flag with one of several words.
type choiceValue struct {
	to    *string
	words []string
}

func (v choiceValue) Set(s string) error {
	word := strings.ToLower(strings.TrimSpace(s))
	if !slices.Contains(v.words, word) {
		return fmt.Errorf("%q is none of %s", s, strings.Join(v.words, ", "))
	}
	*v.to = word
	return nil
}
func (v choiceValue) String() string {
	if v.to == nil {
		return ""
	}
	return *v.to
}
func (v choiceValue) Type() string { return "string" }

func choice(to *string, words ...string) choiceValue { return choiceValue{to, words} }

// reservesValue is the flag for the parts of a file system that stay free.
type reservesValue cluster.Reserves

func (v *reservesValue) Set(s string) error {
	r, err := cluster.ParseReserves(s)
	if err == nil {
		*v = reservesValue(r)
	}
	return err
}
func (v *reservesValue) String() string { return cluster.Reserves(*v).String() }
func (v *reservesValue) Type() string   { return "amounts" }

// durabilityValue is the flag for device.Durability.
type durabilityValue struct{ to *device.Durability }

func (v durabilityValue) Set(s string) error {
	d, err := device.ParseDurability(strings.ToLower(strings.TrimSpace(s)))
	if err == nil {
		*v.to = d
	}
	return err
}
func (v durabilityValue) String() string {
	if v.to == nil {
		return ""
	}
	return fmt.Sprint(*v.to)
}
func (v durabilityValue) Type() string { return "string" }

// levelValue is the flag for the messages in the log.
type levelValue slog.Level

func (v *levelValue) Set(s string) error {
	if (*slog.Level)(v).UnmarshalText([]byte(strings.TrimSpace(s))) != nil {
		return fmt.Errorf("%q is none of debug, info, warn, error", s)
	}
	return nil
}
func (v *levelValue) String() string { return strings.ToLower(slog.Level(*v).String()) }
func (v *levelValue) Type() string   { return "string" }

// nameValue is the flag for the name of this node.
type nameValue string

func (v *nameValue) Set(s string) error {
	if err := symlinktree.ValidName(s); err != nil {
		return fmt.Errorf("node name: %w", err)
	}
	*v = nameValue(s)
	return nil
}
func (v *nameValue) String() string { return string(*v) }
func (v *nameValue) Type() string   { return "string" }

// listValue is a flag for words that are separated by commas or blanks. Each use of the flag adds to the list.
type listValue struct {
	to    *[]string
	check func(word string) error
}

func (v listValue) Set(s string) error {
	words := strings.FieldsFunc(s, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	for i, w := range words {
		words[i] = input.Unquote(w)
		if err := v.check(words[i]); err != nil {
			return err
		}
	}
	*v.to = append(*v.to, words...)
	return nil
}
func (v listValue) String() string {
	if v.to == nil {
		return "[]"
	}
	return "[" + strings.Join(*v.to, ",") + "]"
}
func (v listValue) Type() string { return "stringSlice" }

// poolsValue is the flag for pools. Each use of the flag adds to the list.
type poolsValue []poolspec.Spec

func (v *poolsValue) Set(s string) error {
	list, err := poolspec.Append(*v, s)
	if err == nil {
		*v = list
	}
	return err
}
func (v *poolsValue) String() string {
	var texts []string
	for _, spec := range *v {
		texts = append(texts, spec.String())
	}
	return strings.Join(texts, ", ")
}
func (v *poolsValue) Type() string { return "string" }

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
