package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mars/internal/format/conf"
	"mars/internal/format/redact"
)

// plainSettings are the settings of marsd whose values are never secret.
var plainSettings = strings.Fields(`
	root node bind gossip log-connections tcp-congestion compression nbd-dir nbd-group nbd-tcp nbd-default-export
	nbd-tls nbd-max-clients nbd-client-memory block-device kernel-nbd dev-dir nbd-timeout nbd-dead-timeout
	nbd-block-size nbd-connections durability log-rotate-size log-format space-reserve snapshot-dir max-links
	emergency emergency-hold write-throttle-start-percent write-throttle-end-percent write-throttle-ratelimit-kb
	writeback-age disk-deadline start-alone-after discard-zeroes page-cache verify-rate index-memory pools allow-services cron
	checksum-cache
	heartbeat alive-window publish-interval retry-max notify-delay events-age http http-names log-level`)

// fileSettings name files with keys. By mistake, they can have the key itself.
var fileSettings = []string{"secret", "nbd-tls-cert", "nbd-tls-key", "nbd-tls-ca"}

// bundleSettings returns the settings of marsd in a file. It leaves out the comments, which can have former secrets.
func bundleSettings(path string) (string, error) {
	lines, err := conf.ReadFile(path)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "# %s\n", path)
	for _, line := range lines {
		if value, known := shownValue(line); known {
			fmt.Fprintf(&text, "%s = %s\n", line.Name, value)
		} else {
			fmt.Fprintf(&text, "# line %d is not a known setting, and is left out\n", line.Number)
		}
	}
	return text.String(), nil
}

func shownValue(line conf.Line) (value string, known bool) {
	switch {
	case line.Err != nil, !conf.IsSecret(line.Name) && conf.MayHaveURL(line.Value):
		return "", false
	case slices.Contains(plainSettings, line.Name):
		return line.Value, true
	case slices.Contains(fileSettings, line.Name):
		return existingPath(line.Value), true
	case line.Name == conf.NotifySetting:
		return destinationNames(conf.SplitDestinations(line.Value), ""), true
	case line.Name == conf.HeartbeatSetting:
		return destinationNames(nil, line.Value), true
	case line.Name == conf.NotifyProxySetting:
		return conf.ProxyName(line.Value), true
	}
	return "", false
}

func existingPath(value string) string {
	if _, err := os.Lstat(value); value != "" && (err != nil || !filepath.IsAbs(value)) {
		return redact.Mark + " # not the absolute path of an existing file"
	}
	return value
}

func destinationNames(words []string, heartbeat string) string {
	list, err := conf.ParseDestinations(words, heartbeat)
	if err != nil {
		return redact.Mark + " # " + err.Error()
	}
	return conf.DestinationNames(list)
}
