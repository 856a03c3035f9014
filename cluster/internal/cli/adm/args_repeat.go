package adm

import (
	"slices"
	"strings"
)

// addOption adds --name=value to opts.
func (n *normalised) addOption(opts []string, opt *option, value string) []string {
	prefix := "--" + opt.name + "="
	switch i := slices.IndexFunc(opts, func(o string) bool { return strings.HasPrefix(o, prefix) }); {
	case i < 0 || opt.repeated == replaces:
		return append(opts, prefix+value)
	case opts[i] == prefix+value:
	case opt.repeated == addsUp:
		opts[i] += "," + value
	default:
		opts[i], n.twice[opt.name] = prefix+value, value
	}
	return opts
}
