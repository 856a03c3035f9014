package csi

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"mars/internal/format/input"
)

// defaultParameters has the parameter for each default of the cluster that the driver needs before it makes disks. The
// groups depend on those before them.
var defaultParameters = []map[string]string{
	{"copies": "copies", "pool": "pool", "spread": "spread", "replace-after": "replaceAfter"},
	{"sync-mode": "syncMode"},
	{"auto-failover": "autoFailover", "auto-failover.max-loss": keyMaxLoss, "auto-failover.after": "failoverAfter",
		"auto-failover.min-copies": "minCopies"},
}

// parameters returns those of a StorageClass, with the defaults of the cluster.
func (c *controller) parameters(ctx context.Context, class map[string]string) (parameters, error) {
	defaults, err := c.Admin.Defaults(ctx)
	if err != nil {
		return parameters{}, unfinished(err)
	}
	return withDefaults(class, defaults)
}

// withDefaults leaves out the groups of defaults that contradict the class, such as synchronous mode for one copy.
func withDefaults(class, defaults map[string]string) (p parameters, err error) {
	for n := len(defaultParameters); n >= 0; n-- {
		all := map[string]string{}
		for _, group := range defaultParameters[:n] {
			for key, name := range group {
				if text := defaults[key]; text != "" && text != "off" && !hasParameter(class, name) {
					all[name] = text
				}
			}
		}
		maps.Copy(all, class)
		// Without automatic failover, maxLoss would allow the driver itself to force a failover.
		if p, err = parseParameters(all); err == nil && (p.AutoFailover || n < len(defaultParameters)) {
			break
		}
	}
	p.BlockSize, _ = strconv.ParseInt(defaults["block-size"], 10, 64) // 0 if it is missing
	// The default of drop-after fits only the default of after.
	after, _ := input.Span(defaults["auto-failover.after"])
	if p.AutoFailover && p.FailoverAfter == after {
		p.DropAfter, _ = input.Span(defaults["auto-failover.drop-after"])
	}
	return p, err
}

func hasParameter(class map[string]string, name string) bool {
	for key := range class {
		if input.Key(key) == input.Key(name) {
			return true
		}
	}
	return false
}

// decidedByClass returns the keys of the defaults for which the driver has its own values.
func decidedByClass(class map[string]string, p parameters) []string {
	keys := []string{"sync-mode", "auto-failover", "activation"}
	if hasParameter(class, keyRetention) {
		keys = append(keys, "retention")
	}
	if p.Access != local || p.AutoFailover {
		keys = append(keys, "follow")
	}
	return keys
}

// classID identifies the parameters of a request, without the defaults.
func classID(class map[string]string) string { return hashedID(fmt.Sprintf("%q", class)) }
