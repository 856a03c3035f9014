package settings

import (
	"os"
	"os/exec"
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
	f.Var(input.NewFlag(&c.NotifyProxy, "url", parseProxy, conf.ProxyName), conf.NotifyProxySetting,
		"HTTP proxy for the URLs of --notify and --notify-heartbeat, and for nothing else (HTTPS_PROXY, HTTP_PROXY)")
}

func parseProxy(value string) (string, error) {
	proxy := strings.TrimSpace(value)
	_, err := conf.ParseProxy(proxy)
	return proxy, err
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

// unusablePrograms returns a warning for each destination that cannot be executed. It can be meant as an argument of the
// destination before it.
func (s *Settings) unusablePrograms() (list []string) {
	destinations, _ := conf.ParseDestinations(s.Node.Notify, "")
	for _, d := range destinations {
		if d.Kind != conf.Program {
			continue
		}
		if _, err := exec.LookPath(d.Address()); err != nil {
			list = append(list, conf.NotifySetting+" has the destination "+d.String()+
				", which is no executable file: each word is a destination, and a program gets no arguments")
		}
	}
	return list
}

// secretSettings returns the names of the settings that have a secret.
func (s *Settings) secretSettings() (names []string) {
	destinations, _ := conf.ParseDestinations(s.Node.Notify, "")
	if slices.ContainsFunc(destinations, conf.Destination.IsURL) {
		names = append(names, conf.NotifySetting)
	}
	if s.Node.NotifyHeartbeat != "" {
		names = append(names, conf.HeartbeatSetting)
	}
	if proxy, _ := conf.ParseProxy(s.Node.NotifyProxy); proxy != nil && proxy.User != nil {
		names = append(names, conf.NotifyProxySetting)
	}
	return names
}

// ExposedURLs returns a warning for each setting with a URL that all users of the machine can read.
func (s *Settings) ExposedURLs() (list []string) {
	for _, name := range s.secretSettings() {
		switch {
		case s.flags.Changed(name):
			list = append(list, "all users can read the URL of --"+name+" in the list of processes: put it into the file of --config")
		case isPublic(s.File):
			list = append(list, "all users can read the URL of "+name+" in its file: chmod 600 "+input.ShellWord(s.File))
		}
	}
	return list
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
