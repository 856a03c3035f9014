package settings

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"mars/internal/format/conf"
	"mars/internal/format/input"
)

// notifyFlags defines the settings for notifications. They show names instead of URLs.
func (s *Settings) notifyFlags(f *pflag.FlagSet) {
	c := &s.Node
	addDestinations := func(value string) ([]string, error) {
		words := append(slices.Clone(c.Notify), conf.SplitDestinations(value)...)
		_, err := conf.ParseDestinations(words, "")
		return words, err
	}
	f.Var(input.NewFlag(&c.Notify, "destinations", addDestinations, func(words []string) string { return names(words, "") }),
		conf.NotifySetting, "where problems and failovers are announced, separated by blanks: mailto:ADDRESS, "+
			"an HTTP or HTTPS URL that gets JSON, or the path of a program that gets it (nowhere)")
	f.Var(input.NewFlag(&c.NotifyHeartbeat, "url", parseHeartbeat, func(url string) string { return names(nil, url) }),
		conf.HeartbeatSetting, "URL that gets a request each minute while the cluster has no problem (none)")
	f.Var(duration(&c.NotifyDelay), conf.NotifyDelaySetting, "how long a problem has to last before it is announced; 1s to 1h")
}

func parseHeartbeat(value string) (string, error) {
	url := strings.TrimSpace(value)
	_, err := conf.ParseDestinations(nil, url)
	return url, err
}

func names(words []string, heartbeat string) string {
	list, _ := conf.ParseDestinations(words, heartbeat) // the flag has checked them
	return conf.DestinationNames(list)
}

// ExposedURLs returns a warning for each setting with a URL that all users of the machine can read.
func (s *Settings) ExposedURLs() (list []string) {
	destinations, _ := conf.ParseDestinations(s.Node.Notify, s.Node.NotifyHeartbeat)
	for _, d := range destinations {
		name := conf.NotifySetting
		if d.Kind == conf.Heartbeat {
			name = conf.HeartbeatSetting
		}
		switch {
		case !d.IsURL():
		case s.flags.Changed(name):
			list = append(list, "all users can read the URL of --"+name+" in the list of processes: put it into the file of --config")
		case isPublic(s.File):
			list = append(list, "all users can read the URL of "+name+" in its file: chmod 600 "+input.ShellWord(s.File))
		}
	}
	return slices.Compact(list)
}

// isPublic reports whether the modes of a file and of its directory let other users read it.
func isPublic(path string) bool {
	file, err := os.Stat(path)
	if err != nil {
		return false
	}
	dir, err := os.Stat(filepath.Dir(path))
	return err == nil && file.Mode()&0o004 != 0 && dir.Mode()&0o001 != 0
}
