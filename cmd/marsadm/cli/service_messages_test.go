package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/cluster/model/service"
)

const (
	serviceRuns    = `"state":"running","active":true`
	serviceStopped = `"state":"stopped"`
)

// pairWithService returns hosta, which runs a service with a mount, a unit and an address.
func pairWithService(t *testing.T, point string, trees ...string) *rig {
	r := currentPair(t, "hosta", trees...)
	r.put(`resource-r0/defaults/service-units -> app.service
resource-r0/defaults/service-address -> 192.0.2.10/24
resource-r0/defaults/service-mount -> {"path":"` + point + `"}`)
	r.putServiceReports(serviceRuns, serviceStopped)
	return r
}

func (r *rig) putServiceReports(ofA, ofB string) {
	r.put(r.serviceReport("hosta", ofA) + "\n" + r.serviceReport("hostb", ofB))
}

// wantPhrases runs a command, and counts phrases in all that it prints.
func (r *rig) wantPhrases(counts map[string]int, args ...string) {
	r.t.Helper()
	res := r.run(args...)
	text := strings.Join(strings.Fields(res.out+res.err), " ")
	for phrase, want := range counts {
		if got := strings.Count(text, phrase); got != want {
			r.t.Errorf("%v says %q %d times, want %d:\n%s%s", args, phrase, got, want, res.out, res.err)
		}
	}
}

func fileWithText(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestServiceLacksAllowance(t *testing.T) {
	for lacking, words := range map[string]string{
		"app.service, 192.0.2.10": "app.service,192.0.2.10",
		"app.ser ... 2.10":        "/srv/db,192.0.2.10,app.service",
	} {
		r := pairWithService(t, "/srv/db")
		cause := `"the setting allow-services lacks ` + lacking + `"`
		r.putServiceReports(`"state":"failed","problem":`+cause+`,"unfit":`+cause, serviceStopped+`,"unfit":`+cause)
		advice := ": marsadm setup --allow-services " + words
		r.wantPhrases(map[string]int{"on hosta" + advice: 1, "on hostb" + advice: 1}, "status")
		r.startDaemon("")
		r.wantPhrases(map[string]int{"lacks": 1, "on hosta, hostb" + advice: 1}, "apply", fileWithText(t, "resources: {r0: {units: [app]}}"))
	}
}

func TestServiceKeepsFormerKeys(t *testing.T) {
	r := pairWithService(t, "/srv/db")
	r.putServiceReports(serviceRuns+`,"unfit":"no such network"`, serviceStopped)
	r.wantPhrases(map[string]int{"keeps running on hosta": 1, "fail over to hosta": 0, "at 192.0.2.10": 0, "setup": 0}, "status")
	if _, spec := r.judged("address"); !spec.NeedsCommand {
		t.Errorf("the judgment is %+v", spec)
	}
}

func TestServiceWaitTimesOut(t *testing.T) {
	r := pairWithService(t, "/srv/db")
	r.putServiceReports(`"state":"starting"`, serviceStopped)
	r.startDaemon("")
	r.wantPhrases(map[string]int{": the desired state (the settings mount, units and address of r0 are": 1},
		"apply", "--wait", "--timeout=1", fileWithText(t, "resources: {r0: {units: [app]}}"))
}

// A failover waits for the service, unless that cannot start before the administrator has changed the sync mode.
func TestServiceAfterFailover(t *testing.T) {
	for mode, want := range map[string]map[string]int{
		"async":  {"ERROR": 1, "the service runs": 1, "until a FLUSH is answered": 0},
		"sync,1": {"ERROR": 0, "set-sync-mode r0 async": 1, "until a FLUSH is answered": 1},
	} {
		r := currentPair(t, "hostb")
		r.put(`actual-hosta/time -> $NOW-300
resource-r0/defaults/service-units -> app.service
resource-r0/sync-mode -> ` + mode)
		r.putServiceReports(serviceRuns, serviceStopped)
		r.startDaemon(`dead hosta
resource-r0/primary=hostb => resource-r0/actual-hostb/if-on=1
resource-r0/primary=hostb => resource-r0/actual-hostb/is-primary=1`)
		r.wantPhrases(want, "failover", "r0", "--timeout=30")
	}
}

func TestServiceInDryRun(t *testing.T) {
	const allowed = "/srv/db app web 192.0.2.10"
	r := pairWithService(t, "/srv/db")
	r.env.Settings = fileWithText(t, "allow-services = "+allowed)
	r.put("local-hosta/allow-services -> " + service.AllowanceDigest(strings.Fields(allowed)))
	r.startDaemon("")
	for key, want := range map[string]map[string]int{
		"units: [ap]":            {"lacks ap.service": 1},
		"mount: /srv/bd":         {"lacks /srv/bd": 1},
		"address: 192.0.2.11/24": {"lacks 192.0.2.11": 1},
		"units: [web]":           {"lacks": 0, "cannot check": 1},
		"units: [app]":           {"lacks": 0, "cannot check": 0},
	} {
		r.wantPhrases(want, "apply", "--dry-run", fileWithText(t, "resources: {r0: {"+key+"}}"))
	}
}

func TestServiceWouldFollow(t *testing.T) {
	r := currentPair(t, "hosta", "auto")
	r.startDaemon("")
	expect := func(key string, notes int, options ...string) {
		t.Helper()
		args := append([]string{"apply", fileWithText(t, "resources: {r0: {"+key+"}}")}, options...)
		r.wantPhrases(map[string]int{"ERROR": 0, "no service follows the primary": notes}, args...)
	}
	expect("verify-interval: 7d", 1, "--dry-run")
	expect("units: [app]", 0, "--dry-run")
	r.put("resource-r0/defaults/service-units -> app.service\n" + `resource-r0/defaults/service-hold -> {"reason":"restored"}`)
	r.putServiceReports(serviceStopped, serviceStopped)
	expect("verify-interval: 7d", 0)
}

func TestServiceStaysUnderWorkingDirectory(t *testing.T) {
	r := pairWithService(t, "/proc") // each machine has this mount
	r.startDaemon("")
	t.Chdir("/proc/self")
	for _, command := range []string{"secondary r0", "drain hosta"} {
		r.wantPhrases(map[string]int{"run cd /": 1, "designated again": 0}, strings.Fields(command)...)
	}
	t.Chdir("/")
	r.wantPhrases(map[string]int{"ERROR": 0}, "secondary", "r0", "--no-wait")
}

func TestServiceFailureIsNoReturn(t *testing.T) {
	r := pairWithService(t, "/srv/db")
	r.put(`resource-r0/defaults/home -> {"node":"hostb","holders":["hosta"]}`)
	r.wantPhrases(map[string]int{"hostb is back": 1}, "status")
	r.putServiceReports(serviceRuns, serviceStopped+`,"failure":"exit 1"`)
	r.wantPhrases(map[string]int{"hostb is back": 0, "on hostb: marsadm primary r0": 1}, "status")
}
