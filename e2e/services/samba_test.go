//go:build e2e

package services

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

const servicesPage = "docs/integrate/SERVICES.md"

// samba has the names in the section about Samba of the manual.
var samba = application{resource: "files", unit: "smbd", dir: "/srv/samba", address: "10.0.0.11", logs: "/var/log/samba/log.smbd"}

// threeNodes makes the cluster that the recipe assumes.
var threeNodes = []step{
	{host: "hosta", command: "marsadm setup --dir /srv/mars --site east --invite hostb=west,hostc=north"},
	{host: "hostb", command: "MARS_TOKEN=TOKEN marsadm setup --dir /srv/mars --site west --join env:MARS_TOKEN"},
	{host: "hostc", command: "MARS_TOKEN=TOKEN marsadm setup --dir /srv/mars --site north --join env:MARS_TOKEN"},
}

// sambaLab stores each number as a file with that name and content.
type sambaLab struct {
	*serviceLab
	localDir string // of the client
}

// TestManualSamba types the recipe for Samba. A client writes files during a drain, a failback and the loss of the
// primary. It keeps its address and its password, and finds each file that the server has confirmed.
func TestManualSamba(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "nbdfuse", "mkfs.xfs", "smbd", "smbclient")
	l := sambaLab{bootServiceLab(t, samba, rig.WorkDir(t)), rig.WorkDir(t)}
	l.follow(readRecipe(t, servicesPage, "A file server with Samba"))
	var client ledger
	client.write(l)
	client.expectOn(l, "hosta")
	l.awaitStandby("hosta")
	identity := l.run("hosta", "net getlocalsid")

	l.run("hosta", "marsadm drain hosta")
	client.expectOn(l, l.run("hosta", "readlink /mars/resource-files/primary"))
	l.awaitStopped("hosta")
	l.run("hosta", "marsadm failback hosta")
	client.expectOn(l, "hosta")
	standby := l.awaitStandby("hosta")

	l.powerOff("hosta")
	client.expectOn(l, standby)
	if now := l.run(standby, "net getlocalsid"); now != identity {
		t.Errorf("before the failover: %s; after it: %s", identity, now)
	}
}

func (l sambaLab) follow(r recipe) {
	l.typeAll(threeNodes)
	for _, m := range l.machines {
		// The label of the share tells the client which host answers.
		rig.WriteFile(l.t, m.Path("/etc/samba/smb.conf"), 0o644, r.files["ini"]+"volume = %h\n")
	}
	rig.WriteFile(l.t, l.machines["hosta"].Path("/cluster.yaml"), 0o600, r.files["yaml"])
	l.run("hosta", `smbpasswd() { printf 'secret\nsecret\n' | command smbpasswd -s "$@"; }`)
	l.typeAll(r.commands)
}

// smbclient runs commands on the share. Its exit status tells only about the last one.
func (l sambaLab) smbclient(limit time.Duration, commands string) (string, error) {
	out, err := l.runClient(limit, "smbclient", "//"+l.address+"/files", "--configfile=/dev/null", "--user=alice%secret", "--command="+commands)
	if err != nil || strings.Contains(out, "NT_STATUS_") {
		return "", fmt.Errorf("smbclient %q: %v: %s", commands, err, out)
	}
	return out, nil
}

var volumeLabel = regexp.MustCompile(`Volume: \|(\w+)\|`)

func (l sambaLab) insert(number string) (host string, err error) {
	local := filepath.Join(l.localDir, "next")
	if err := os.WriteFile(local, []byte(number), 0o600); err != nil {
		return "", err
	}
	out, err := l.smbclient(testutil.Extended(5*time.Second), "put "+local+" "+number+"; volume")
	if err != nil {
		return "", err
	}
	label := volumeLabel.FindStringSubmatch(out)
	if label == nil {
		return "", fmt.Errorf("no label in %q", out)
	}
	return label[1], nil
}

func (l sambaLab) storedNumbers() (numbers []string) {
	l.t.Helper()
	dir := l.t.TempDir()
	if _, err := l.smbclient(time.Minute, "lcd "+dir+"; prompt; mget *"); err != nil {
		l.t.Fatal(err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		l.t.Fatal(err)
	}
	for _, f := range files {
		if content := rig.ReadFile(l.t, filepath.Join(dir, f.Name())); string(content) == f.Name() {
			numbers = append(numbers, f.Name())
		}
	}
	return numbers
}
