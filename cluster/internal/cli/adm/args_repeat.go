package adm

import (
	"slices"
	"strings"

	"mars/cluster/internal/admin/refusal"
)

// addOption adds --name=value to opts. It refuses a second value that would silently replace the first.
func addOption(opts []string, opt *option, value string) ([]string, error) {
	prefix := "--" + opt.name + "="
	switch i := slices.IndexFunc(opts, func(o string) bool { return strings.HasPrefix(o, prefix) }); {
	case i < 0 || opt.repeated == replaces:
		return append(opts, prefix+value), nil
	case opts[i] == prefix+value:
	case opt.repeated == addsUp:
		opts[i] += "," + value
	default:
		return nil, givenTwice(opt.name)
	}
	return opts, nil
}

func givenTwice(name string) error {
	return refusal.Usage("option --%s is given twice, with different values", name)
}
