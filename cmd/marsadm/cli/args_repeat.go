package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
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

// checkRepeated refuses an option that takes one value and has got several. Only --host can replace that of a wrapper,
// with a warning.
func (n *normalised) checkRepeated() (warnings []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(n.twice)) {
		if name != optHost.name {
			return nil, refusal.Usage("option --%s is given twice, with different values", name)
		}
		warnings = append(warnings, fmt.Sprintf("option --%s is given twice, and is read as --%[1]s=%s", name, n.twice[name]))
	}
	return warnings, nil
}
