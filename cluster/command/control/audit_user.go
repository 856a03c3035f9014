package control

import (
	"cmp"
	"os"
	"strconv"
	"strings"
)

// unsetLogin is the login ID of a process that no login has started, such as a service.
const unsetLogin = "4294967295"

// currentUser returns the person behind this process, also behind sudo, doas and su.
func currentUser(getenv func(string) string) string {
	login, _ := os.ReadFile("/proc/self/loginuid") // a kernel without auditing has none
	passwd, _ := os.ReadFile("/etc/passwd")        // os/user could wait for a directory service
	return userOf(getenv, os.Getuid(), string(login), string(passwd))
}

func userOf(getenv func(string) string, uid int, login, passwd string) string {
	if caller := cmp.Or(getenv("SUDO_USER"), getenv("DOAS_USER")); caller != "" && caller != "root" {
		return caller
	}
	id := strconv.Itoa(uid)
	if login != "" && login != unsetLogin {
		id = login
	}
	for line := range strings.Lines(passwd) {
		if fields := strings.Split(line, ":"); len(fields) > 2 && fields[2] == id {
			return fields[0]
		}
	}
	return "uid " + id
}
