package conf

import (
	"net/netip"
	"strings"
	"testing"
)

// parsers return the usual form of a value.
var parsers = map[string]func(string) (string, error){
	"filesystem": ParseFilesystem, "path": ParseMountPath, "owner": ParseOwner, "options": ParseMountOptions,
	"units": func(text string) (string, error) {
		units, err := ParseUnits(text)
		return strings.Join(units, " "), err
	},
	"address": func(text string) (string, error) {
		addresses, err := ParseAddresses(text)
		return addresses.String(), err
	},
}

var accepted = []struct{ kind, text, usual string }{
	{"filesystem", "XFS", "xfs"},
	{"path", "/srv//my-db.1/", "/srv/my-db.1"},
	{"owner", "www-data:33", "www-data:33"},
	{"options", "noatime, discard noatime", "noatime,discard"},
	{"units", `postgresql@15-main, php8.2-fpm a@b\x2dc.timer`, `postgresql@15-main.service php8.2-fpm.service a@b\x2dc.timer`},
	{"address", "192.0.2.0/32", "192.0.2.0/32"},
	{"address", "west=2001:DB8::1/64,east=192.0.2.10/24", "east=192.0.2.10/24 west=2001:db8::1/64"},
}

func TestUsualForms(t *testing.T) {
	for _, c := range accepted {
		if got, err := parsers[c.kind](c.text); got != c.usual || err != nil {
			t.Errorf("%s %q becomes %q (%v), want %q", c.kind, c.text, got, err, c.usual)
		}
	}
}

func TestRefusedValues(t *testing.T) {
	for kind, texts := range map[string][]string{
		"filesystem": {"", "btrfs", "ext4 -F"},
		"path":       {"", "/", "srv", "/srv/../etc", "/srv/a b", "/srv/%h", "/srv/db\n", "/a" + strings.Repeat("-", 70)},
		"owner":      {"", "-R", "a:", "a b"},
		"options":    {"bind", "nobarrier", "logdev=/dev/sda", "x-systemd.requires=a.service"},
		"units":      {"--now", "a*", "a@.service", "etc.mount", "../a", "a a.service", "marsd"},
		"address": {"192.0.2.10", "192.0.2.0/24", "192.0.2.255/24", "192.0.2.10/0", "127.0.0.2/8", "224.0.0.1/24", "=192.0.2.1/24",
			"192.0.2.1/24 east=192.0.2.2/24", "east=192.0.2.1/24 east=192.0.2.2/24"},
	} {
		for _, text := range texts {
			if got, err := parsers[kind](text); err == nil {
				t.Errorf("%s %q passes as %q", kind, text, got)
			}
		}
	}
	for _, word := range []string{"/", "srv/db", "/srv/*", "192.0.2", "192.0.2.*", "192.0.2.0/33", "a[b", "a\nb"} {
		if _, err := ParseAllowance([]string{word}); err == nil {
			t.Errorf("the allowance %q passes", word)
		}
	}
}

func TestMountOptions(t *testing.T) {
	for wanted, want := range map[string]string{
		"":             "nosuid,nodev",
		"defaults":     "defaults,nosuid,nodev",
		"suid,noatime": "suid,noatime,nodev",
	} {
		if got := MountOptions(wanted); got != want {
			t.Errorf("%q gives %q, want %q", wanted, got, want)
		}
	}
}

func TestAllowance(t *testing.T) {
	allowed, err := ParseAllowance(strings.Fields("/srv/db/ postgresql@* nginx 192.0.2.10/24 198.51.100.8/30 2001:db8::1 suid"))
	if err != nil {
		t.Fatal(err)
	}
	allowsAddress := func(a Allowance, text string) bool { return a.AllowsAddress(netip.MustParseAddr(text)) }
	for _, c := range []struct {
		allows  func(Allowance, string) bool
		yes, no string
	}{
		{Allowance.AllowsPath, "/srv/db /srv/db/wal", "/srv /srv/db2 /etc"},
		{Allowance.AllowsUnit, "postgresql@15-main.service nginx.service", "postgresql.service postgresql@a.timer ssh.service"},
		{Allowance.AllowsOption, "suid", "dev"},
		{allowsAddress, "192.0.2.10 198.51.100.9 2001:db8::1", "192.0.2.11 198.51.100.12 2001:db8::2"},
	} {
		for word := range strings.FieldsSeq(c.yes) {
			if !c.allows(allowed, word) || c.allows(Allowance{}, word) {
				t.Errorf("%s is not allowed exactly with the setting", word)
			}
		}
		for word := range strings.FieldsSeq(c.no) {
			if c.allows(allowed, word) {
				t.Errorf("%s is allowed", word)
			}
		}
	}
}

// A value that passes is plain text, and stays as it is when a peer checks it again.
func FuzzValues(f *testing.F) {
	for _, c := range accepted {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for kind, parse := range parsers {
			usual, err := parse(text)
			if err != nil {
				continue
			}
			isSpecial := strings.ContainsAny(usual, "\x00\n\r\t\"'%$;*") || strings.Contains(" "+usual, " -")
			if again, _ := parse(usual); again != usual || isSpecial {
				t.Errorf("%s %q becomes %q, and then %q", kind, text, usual, again)
			}
		}
	})
}
