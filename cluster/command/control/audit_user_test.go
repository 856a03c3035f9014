package control

import "testing"

func TestUserBehindTheProcess(t *testing.T) {
	const passwd = "root:x:0:0::/root:/bin/sh\nalice:x:1000:1000::/home/alice:/bin/sh\n"
	for name, c := range map[string]struct {
		variable, value, login, want string
	}{
		"service":             {"", "", unsetLogin, "root"},
		"no auditing":         {"", "", "", "root"},
		"sudo":                {"SUDO_USER", "bob", "1000", "bob"},
		"doas":                {"DOAS_USER", "bob", unsetLogin, "bob"},
		"su":                  {"", "", "1000", "alice"},
		"sudo within sudo -i": {"SUDO_USER", "root", "1000", "alice"},
		"directory service":   {"", "", "5001", "uid 5001"},
	} {
		getenv := func(key string) string { return map[string]string{c.variable: c.value}[key] }
		if got := userOf(getenv, 0, c.login, passwd); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
