package settings

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"mars/internal/format/conf"
)

// fileFlag is the flag that names the file of the settings; the file itself cannot have it.
const fileFlag = "config"

// readFile sets every flag that the file names and the command line does not. Nothing is set when a line is wrong.
func readFile(path string, flags *pflag.FlagSet) error {
	if path == "" {
		return nil
	}
	lines, err := conf.ReadFile(path)
	if err != nil {
		return err
	}
	trial := pflag.NewFlagSet("", pflag.ContinueOnError) // checks all values before one is set
	New().Flags(trial)
	for _, set := range []*pflag.FlagSet{trial, flags} {
		for _, l := range lines {
			if err := setLine(set, l); err != nil {
				return fmt.Errorf("%s:%d: %w", path, l.Number, err)
			}
		}
	}
	return nil
}

// setLine sets the flag of a line, unless the command line has set it.
func setLine(flags *pflag.FlagSet, l conf.Line) error {
	switch f := flags.Lookup(l.Name); {
	case l.Err != nil:
		return l.Err
	case f == nil || l.Name == fileFlag:
		return fmt.Errorf("marsd has no setting %q", l.Name)
	case !conf.IsSecret(l.Name) && strings.Contains(l.Value, "://"): // a later error would quote it
		return misplacedURL(l.Name)
	case !f.Changed:
		err := f.Value.Set(l.Value)
		if err != nil && conf.IsSecret(l.Name) {
			return fmt.Errorf("%s: %w", l.Name, err)
		}
		if err != nil && conf.MayHaveURL(l.Value) { // err can quote it
			return misplacedURL(l.Name)
		}
		if err != nil {
			return fmt.Errorf("%s = %s: %w", l.Name, l.Value, err)
		}
	}
	return nil
}

func misplacedURL(setting string) error {
	return fmt.Errorf("%s takes no URL: that belongs to %s, %s or %s", setting,
		conf.NotifySetting, conf.HeartbeatSetting, conf.NotifyProxySetting)
}
