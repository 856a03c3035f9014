package adm

import (
	"slices"
	"strings"

	"mars/cluster/internal/admin/refusal"
)

// listOptions add up when they are repeated.
var listOptions = []string{"on", "backup"}

// presetOptions are those that an alias or a wrapper script sets for all its commands. A later value replaces theirs.
var presetOptions = []string{"root", "node", "secret", "ip", "timeout", "window", "threshold", "stuck-seconds", "keep-backup-hours",
	"thresh-logfiles", "thresh-logsize", "verbose", "parallel", "watch", "backup-dir", "autoclean", "systemd-enable",
	"check-lag", "check-rest", "check-silent", "check-used", "check-free"}

// addOption adds --name=value to opts. It refuses a second value that would silently replace the first.
func addOption(opts []string, name, value string) ([]string, error) {
	prefix := "--" + name + "="
	switch i := slices.IndexFunc(opts, func(o string) bool { return strings.HasPrefix(o, prefix) }); {
	case i < 0 || slices.Contains(presetOptions, name):
		return append(opts, prefix+value), nil
	case opts[i] == prefix+value:
	case slices.Contains(listOptions, name):
		opts[i] += "," + value
	default:
		return nil, givenTwice(name)
	}
	return opts, nil
}

func givenTwice(name string) error {
	return refusal.Usage("option --%s is given twice, with different values", name)
}
