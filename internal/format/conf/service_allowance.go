package conf

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"mars/internal/format/input"
)

// AllowanceSetting is the name of the setting of marsd, and of the option of marsadm setup.
const AllowanceSetting = "allow-services"

// Allowance tells what the cluster may use on a node.
type Allowance struct {
	dirs     []string
	units    []string // patterns of path.Match
	networks []netip.Prefix
	options  []string
}

// ParseAllowance reads the words of the setting. Each is a directory, a unit in which * stands for any text, an
// address, a network, or one of the mount options suid and dev.
func ParseAllowance(words []string) (Allowance, error) {
	var a Allowance
	for _, word := range words {
		if err := a.add(word); err != nil {
			return Allowance{}, err
		}
	}
	return a, nil
}

var likeAddress = input.Pattern(`^[\d.*]*\d[\d.*]*$|^[[:xdigit:]]*:[[:xdigit:]:.]*$|/`)

func (a *Allowance) add(word string) error {
	switch {
	case slices.Contains(privilegedOptions, word):
		a.options = append(a.options, word)
	case strings.HasPrefix(word, "/"):
		dir, err := ParseMountPath(word)
		if err != nil {
			return err
		}
		a.dirs = append(a.dirs, dir)
	case likeAddress().MatchString(word):
		network, err := parseNetwork(word)
		if err != nil {
			return err
		}
		a.networks = append(a.networks, network)
	default:
		pattern := withType(word)
		if !plainUnit().MatchString(strings.ReplaceAll(pattern, "*", "x")) {
			return fmt.Errorf("%q is no directory, unit or address", word)
		}
		a.units = append(a.units, strings.ReplaceAll(pattern, `\`, `\\`))
	}
	return nil
}

// parseNetwork returns the addresses that a word allows. 192.0.2.10/24 is a virtual IP, and allows only itself.
func parseNetwork(word string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(word); err == nil {
		return addr.Prefix(addr.BitLen())
	}
	network, err := netip.ParsePrefix(word)
	if err != nil {
		return network, fmt.Errorf("%q is no address, network or absolute path", word)
	}
	if network != network.Masked() {
		return network.Addr().Prefix(network.Addr().BitLen())
	}
	return network, nil
}

// AllowsFilesystems reports whether the cluster may make and grow file systems. That comes with any mount point.
func (a Allowance) AllowsFilesystems() bool { return len(a.dirs) > 0 }

// AllowsPath reports whether a result of ParseMountPath may be a mount point.
func (a Allowance) AllowsPath(point string) bool {
	return slices.ContainsFunc(a.dirs, func(dir string) bool { return IsWithin(point, dir) })
}

// AllowsOption reports whether a mount may have one of the options that ParseMountOptions accepts.
func (a Allowance) AllowsOption(option string) bool {
	return !slices.Contains(privilegedOptions, option) || slices.Contains(a.options, option)
}

// AllowsUnit reports whether the cluster may start and stop a unit.
func (a Allowance) AllowsUnit(unit string) bool {
	return slices.ContainsFunc(a.units, func(pattern string) bool {
		matches, _ := path.Match(pattern, unit) // add has checked the pattern
		return matches
	})
}

// AllowsAddress reports whether the node may take an address.
func (a Allowance) AllowsAddress(addr netip.Addr) bool {
	return slices.ContainsFunc(a.networks, func(network netip.Prefix) bool { return network.Contains(addr) })
}
