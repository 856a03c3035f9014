package setting

import (
	"strings"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// maxServiceText is how many bytes a key of a service can have, so that it fits into its link and into cluster.yaml.
const maxServiceText = 480

// parseServiceKey returns a parser that gives the usual form of a value, or "" if the key ends.
func parseServiceKey(usualForm func(string) (string, error)) func([]string) (string, error) {
	return func(words []string) (string, error) {
		text := strings.Join(words, " ")
		if IsOff(text) {
			return "", nil
		}
		usual, err := usualForm(text)
		switch {
		case err != nil:
			return "", refusal.Usage("%v", err)
		case usual == "": // an unset variable of a script must not stop a service
			return "", refusal.Usage("the value is empty; off removes the setting")
		case len(usual) > maxServiceText:
			return "", refusal.Usage("the value has more than %d bytes", maxServiceText)
		}
		return usual, nil
	}
}

func usualUnits(text string) (string, error) {
	units, err := conf.ParseUnits(text)
	return strings.Join(units, " "), err
}

func usualAddresses(text string) (string, error) {
	addresses, err := conf.ParseAddresses(text)
	return addresses.String(), err
}

func asMount(_ Value, decoded any) string {
	m := decoded.(schema.Mount)
	return m.Path + option("options", m.Options, m.Options) + option("owner", m.Owner, m.Owner)
}

func asVolumeMount(v Value, decoded any) string {
	return asMount(v, decoded) + " (volume " + v.At.Key + ")"
}

func asHealthCheck(_ Value, decoded any) string {
	check := decoded.(schema.HealthCheck)
	span := func(name string, seconds int64) string {
		return option(name, seconds, input.FormatSpan(time.Duration(seconds)*time.Second))
	}
	return check.Name + span("every", check.Every) + span("timeout", check.Timeout) + span("restart-timeout", check.RestartTimeout)
}
