package value

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// MaxName is the longest name of a host or resource, in bytes.
const MaxName = 63

// MaxLink is the longest text of a link that every file system stores, in bytes. The limit is that of xfs.
const MaxLink = 1023

// ErrName is the cause of a refused name.
var ErrName = errors.New("bad name")

// Special values.
const (
	NoHost  = "(none)" // value of primary without a designation
	AnyUUID = "(any)"  // value of uuid while a node joins: matches every cluster
)

// Resource is the name of a resource.
type Resource string

// Dir is the directory of the resource.
func (r Resource) Dir() string { return "resource-" + string(r) }

// isReserved reports whether a word has a meaning in marsadm, and so cannot be the name of a host or resource.
func isReserved(word string) bool {
	switch word {
	case "none", "all", "any", "full", "empty", "undefined", "remote", "local", "localhost":
		return true
	}
	return false
}

// ValidName returns nil if s can be the name of a host or a resource, else the reason.
func ValidName(s string) error {
	switch {
	case s == "":
		return fmt.Errorf("%w: empty", ErrName)
	case len(s) > MaxName:
		return fmt.Errorf("%w %q: %d bytes, at most %d are allowed", ErrName, s[:16]+"...", len(s), MaxName)
	case isReserved(s):
		return fmt.Errorf("%w %q: reserved word", ErrName, s)
	case s[0] == '-':
		return fmt.Errorf("%w %q: starts with a dash", ErrName, s)
	}
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '_', c == '-':
		default:
			return fmt.Errorf("%w %q: only letters, digits, '_' and '-' are allowed", ErrName, s)
		}
	}
	return nil
}

func logName(n int, origin string) string { return fmt.Sprintf("log-%09d-%s", n, origin) }

// HostOf returns H if name is prefix + "-" + H for a valid host name H. The whole rest must be the name, so a host "b"
// never gets a link of a host "a-b".
func HostOf(name, prefix string) (host string, ok bool) {
	rest, ok := strings.CutPrefix(name, prefix+"-")
	if !ok || ValidName(rest) != nil {
		return "", false
	}
	return rest, true
}

// NumberedOf splits prefix-%09d-H (version and log links) into number and host.
func NumberedOf(name, prefix string) (n int, host string, ok bool) {
	rest, ok := strings.CutPrefix(name, prefix+"-")
	if !ok {
		return 0, "", false
	}
	num, host, ok := strings.Cut(rest, "-")
	if !ok || ValidName(host) != nil {
		return 0, "", false
	}
	n, err := ParseSeq(num)
	if err != nil {
		return 0, "", false
	}
	return n, host, true
}

// ParseSeq parses the number of a logfile, which must be printed as %09d.
func ParseSeq(s string) (int, error) {
	if len(s) < 9 {
		return 0, fmt.Errorf("%w: logfile number %q has fewer than 9 digits", ErrValue, s)
	}
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil || (len(s) > 9 && s[0] == '0') {
		return 0, fmt.Errorf("%w: logfile number %q", ErrValue, s)
	}
	return int(n), nil
}
