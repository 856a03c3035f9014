//go:build e2e

package services

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode/seaweed"
	"mars/internal/testkit/testutil"
)

// The addresses of the test's servers, in the namespace of the client.
const (
	webServer = "10.0.0.4:8080"
	s3Server  = "10.0.0.4:8333"
)

// secretStory has a cluster that uses each kind of secret. hosta is the primary, and all commands are typed there
// unless they belong to another node.
type secretStory struct {
	*serviceLab
	secrets  planted // must be in no event, message or bundle
	local    planted // the same, but the events on hosta may have them
	links    planted // values of links, which all events may have
	messages *testutil.Log
	s3Fails  atomic.Bool
}

// TestNoSecretLeaks plants each kind of secret, lets the parts that use them fail, and searches the events, the
// notifications and the support bundles of all nodes.
func TestNoSecretLeaks(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "nbdfuse", "mkfs.ext4")
	app := application{resource: "app", dir: "/srv/app", logs: "/dev/null"}
	s := &secretStory{serviceLab: bootServiceLab(t, app, rig.WorkDir(t)), secrets: planted{}, local: planted{}, links: planted{},
		messages: &testutil.Log{}}
	s.startServers()
	s.setUpNodes()
	s.startService()
	s.useKeys()
	s.typeMistakes()
	s.failPrograms()

	s.run("hostc", "systemctl stop marsd")
	for _, host := range serviceHosts {
		s.searchEvents(host)
		s.searchBundle(host)
	}
	s.wantNone("the notifications", s.messages.String(), s.secrets, s.local, s.links)
	s.wantFindsInSources()
}

// serve starts an HTTP server in the namespace of the client.
func (s *secretStory) serve(address string, handler http.HandlerFunc) {
	server := &http.Server{Handler: handler}
	listener := s.net.Listen(len(serviceHosts), address)
	go func() { _ = server.Serve(listener) }() // it returns after Close
	s.t.Cleanup(func() { server.Close() })
}

// startServers starts a webhook and an S3 server. A webhook that fails repeats the request in its answer.
func (s *secretStory) startServers() {
	s.serve(webServer, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/broken") {
			http.Error(w, fmt.Sprint(r.URL, r.Header), http.StatusForbidden)
			return
		}
		_, _ = io.Copy(s.messages, r.Body) // marsd repeats a message that was cut off
	})
	ip, _, _ := strings.Cut(rig.LoopbackAddrs(s.t, 1)[0], ":")
	store := seaweed.Start(s.t, ip, rig.WorkDir(s.t), false)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: store.Address})
	s.serve(s3Server, func(w http.ResponseWriter, r *http.Request) {
		if s.s3Fails.Load() {
			r.Header.Set("X-Amz-Date", "20200101T000000Z") // so the server refuses the signature
		}
		proxy.ServeHTTP(w, r)
	})
}

func (s *secretStory) write(host, path, text string) {
	rig.WriteFile(s.t, s.machines[host].Path(path), 0o700, text)
}

// addKeyFiles plants the keys in some files of a node.
func (s *secretStory) addKeyFiles(kind, host, pattern string) {
	s.t.Helper()
	keys := regexp.MustCompile(`(?m)^[^#\s]{32,}$`).FindAllString(s.run(host, "cat "+pattern), -1)
	if len(keys) == 0 {
		s.t.Fatalf("%s has no %s in %s", host, kind, pattern)
	}
	for _, key := range keys {
		s.secrets[key] = kind
	}
}

func (s *secretStory) setUpNodes() {
	s.secrets[seaweed.ID] = "S3 access key"
	s.secrets[seaweed.Secret] = "S3 secret key"
	s.write("hosta", "/etc/mars/s3", fmt.Sprintf("AWS_ENDPOINT_URL=http://%s\nAWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n",
		s3Server, seaweed.ID, seaweed.Secret))
	urlOf := func(kind, path string) string {
		return fmt.Sprintf("http://user:%s@%s/%s/%s?key=%s", s.secrets.add("password of the "+kind), webServer, path,
			s.secrets.add("path of the "+kind), s.secrets.add("query of the "+kind))
	}
	for _, host := range serviceHosts {
		s.run(host, `printf 'log-level = debug\nnotify-delay = 2s\nnbd-tcp = 0.0.0.0:10809\n' >>/etc/mars/marsd.conf`)
		s.run(host, "echo '# notify = https://"+s.secrets.add("comment in the settings")+".example' >>/etc/mars/marsd.conf")
		s.run(host, "echo DB_PASS="+s.secrets.add("environment of marsd")+" >>/etc/default/marsd; systemctl restart marsd")
	}
	s.write("hosta", "/root/notify", "#!/bin/sh\n"+s.printer("notify program")+"exit 1\n")
	s.run("hosta", "marsadm archive key /etc/mars/keys")
	said := s.run("hosta", "marsadm setup --dir /srv/mars --site east --invite hostb=west"+
		" --archive s3://backups/mars --key /etc/mars/keys/writer.key --credentials /etc/mars/s3 --allow-services /srv/app,app"+
		" --notify '"+urlOf("webhook", "hook")+" "+urlOf("broken webhook", "broken")+" /root/notify'"+
		" --notify-heartbeat '"+urlOf("heartbeat", "ping")+"'")
	s.joinWithInvitation(withToken("MARS_TOKEN=TOKEN marsadm setup --dir /srv/mars --site west --join env:MARS_TOKEN", said))
	s.joinWithToken()
	s.addKeyFiles("archive key", "hosta", "/etc/mars/keys/*.key")
}

// addToken plants the secret part of a token. The rest is the public key of the node that has made it.
func (s *secretStory) addToken(kind, text string) {
	s.t.Helper()
	token := regexp.MustCompile(`([a-z2-7]{26})\.[a-z2-7]{52}`).FindStringSubmatch(text)
	if token == nil {
		s.t.Fatalf("no %s in %q", kind, text)
	}
	s.secrets[token[1]] = kind
}

func (s *secretStory) joinWithInvitation(command string) {
	invitation, _, _ := strings.Cut(strings.TrimPrefix(command, "MARS_TOKEN="), " ")
	s.secrets[invitation] = "invitation"
	decoded, _ := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(invitation, "mars1.")) // addToken fails without it
	s.addToken("token in an invitation", string(decoded))
	s.run("hostb", command)
}

func (s *secretStory) joinWithToken() {
	command := s.run("hosta", "marsadm invite hostc | tail -n 1")
	s.addToken("join token", command)
	s.run("hostc", "mount -t tmpfs -o mode=700 tmpfs /mars && systemctl restart marsd && "+command)
	s.run("hostc", "marsadm setup --dir /srv/mars --site north --allow-services /srv/app,app")
	s.run("hosta", "marsadm set-link '"+command+"' /mars/userspace/how-hostc-joined")
}

// printer returns a line of a script that prints a new private word, also to the journal.
func (s *secretStory) printer(program string) string {
	word := s.local.add("output of the " + program)
	filler := strings.Repeat("and more ", 40) // the word is wrapped, and survives the shortening of a message
	return fmt.Sprintf("logger %[1]s; echo 'error %[1]s %[2]s%[1]s' >&2\n", word, filler)
}

const secretsFile = `resources:
  app:
    size: 32M
    copies: 3
    archive: {target: offsite, keep: 1d, interval: 1s}
    filesystem: ext4
    mount: /srv/app
    units: [app.service]
    health-check: {name: app, every: 1s}
`

func (s *secretStory) startService() {
	unit := "#!/bin/sh\ntest -e /root/unit-fails || exit 0\n" + s.printer("unit") + "exit 1\n"
	check := "#!/bin/sh\ntest -e /root/check-fails || exit 0\n" + s.printer("health check") + "exit 1\n"
	drill := "#!/bin/sh\n" + s.printer("drill program") + "cat /srv/app/data; exit 1\n"
	for _, host := range serviceHosts {
		s.run(host, "mkdir -p /etc/mars/checks /etc/mars/drills")
		s.write(host, "/root/app", unit)
		s.write(host, "/etc/mars/checks/app", check)
		s.write(host, "/etc/mars/drills/app", drill)
		s.write(host, "/etc/systemd/system/app.service", "[Service]\nExecStartPre=/root/app\nExecStart=/bin/sleep infinity\n")
		s.run(host, "systemctl daemon-reload")
	}
	s.write("hosta", "/root/cluster.yaml", secretsFile)
	s.run("hosta", "marsadm apply --wait /root/cluster.yaml && marsadm primary app")
	s.run("hosta", "yes "+s.secrets.add("content of the disk")+" | head -n 1000 >/srv/app/data && sync -f /srv/app")
}

// useKeys makes and uses the keys that setup has not.
func (s *secretStory) useKeys() {
	s.run("hosta", "marsd nbd-client --name guest /root/guest && nbdinfo --size 'nbds://10.0.0.1:10809/app?tls-certificates=/root/guest'")
	s.addKeyFiles("key of an NBD client", "hosta", "/root/guest/client-key.pem")
	for _, host := range serviceHosts {
		s.addKeyFiles("node key", host, "/etc/mars/secret."+host+".key")
	}
	s.run("hosta", "marsadm rotate-secret")
	s.addKeyFiles("cluster secret", "hosta", "/etc/mars/secret")
	s.run("hosta", "marsadm backup app s3://backups/more --key /etc/mars/keys/restore.key --credentials /etc/mars/s3")
}

// typeMistakes gives commands secrets where they expect none, and private words where they allow them.
func (s *secretStory) typeMistakes() {
	s.run("hosta", "! marsadm set-target other s3://user:"+s.secrets.add("password in a target")+"@backups/x --no-encryption")
	s.run("hosta", "marsadm set-link postgres://user:"+s.secrets.add("password in an argument")+"@db/app /mars/userspace/url")
	s.run("hosta", "ln -s "+s.links.add("link of an administrator")+" /mars/resource-app/userspace/note")
	s.run("hosta", "! marsadm snapshot app -- sh -c 'echo $0; exit 3' "+s.local.add("argument after --"))
}

// failPrograms lets all that handles secrets or private words fail, and waits for the notifications.
func (s *secretStory) failPrograms() {
	s.run("hosta", "! marsadm notify-test")
	s.awaitMessage("notify-failing")
	s.s3Fails.Store(true)
	s.run("hosta", "echo more >>/srv/app/data && sync -f /srv/app")
	s.run("hosta", "! marsadm backup app s3://backups/more --key /etc/mars/keys/writer.key --credentials /etc/mars/s3 --timeout 5")
	s.run("hosta", "marsadm set-rehearse app 7d --check app")
	s.await("hostb", "marsadm rehearse app 2>&1 | grep 'the drill program app has failed'")
	s.awaitMessage("the drill program app has failed")
	s.run("hosta", "touch /root/check-fails")
	s.awaitMessage("the health check app has failed")
	s.run("hosta", "touch /root/unit-fails && systemctl kill app")
	s.awaitMessage("app.service did not start")
	s.awaitEvent("the service has failed")
}

func (s *secretStory) awaitEvent(text string) {
	s.t.Helper()
	for _, host := range serviceHosts {
		s.await(host, "marsadm events --json | grep -F '"+text+"'")
	}
}

func (s *secretStory) awaitMessage(text string) {
	s.t.Helper()
	err := testutil.Poll(3*time.Minute, "a notification with "+text, func() bool { return strings.Contains(s.messages.String(), text) })
	if err != nil {
		s.t.Fatalf("%v\n%s", err, s.messages)
	}
}

func (s *secretStory) wantNone(place, text string, sets ...planted) {
	s.t.Helper()
	for _, set := range sets {
		for kind, line := range set.findIn(text) {
			s.t.Errorf("the %s is in %s: %s", kind, place, line)
		}
	}
}

func (s *secretStory) wantAll(place, text string, expected ...string) {
	s.t.Helper()
	for _, want := range expected {
		if !strings.Contains(text, want) {
			s.t.Errorf("%q is missing in %s", want, place)
		}
	}
}

func (s *secretStory) searchEvents(host string) {
	files := s.run(host, "find /mars/local-"+host+"/events -type f -exec cat {} +")
	printed := s.run(host, "marsadm events && marsadm events --verbose && marsadm events --json")
	place := "the events on " + host
	s.wantAll(place, files, "join-cluster", "rotate-secret", "the service has failed")
	s.wantAll(place, printed, "join-cluster", "rotate-secret", "the service has failed")
	s.wantNone(place, files+printed, s.secrets)
	if host != "hosta" {
		s.wantNone(place, files+printed, s.local)
	}
}

func (s *secretStory) searchBundle(host string) {
	place := "the bundle of " + host
	if said := s.run(host, "marsadm support-bundle /root/bundle.tar.gz"); strings.Contains(said, "lacks") {
		s.t.Errorf("%s is incomplete: %s", place, said)
	}
	content := s.run(host, "zcat /root/bundle.tar.gz | tr -d '\\0'")
	s.wantAll(place, content, "CRITICAL", "app.service did not start", "/mars/actual-hostb", `"kind":"drill"`, "log-level = debug",
		"copies: 3", "Linux version", "level=DEBUG", "Started marsd.service")
	s.wantNone(place, content, s.secrets, s.local, s.links)
}

// wantFindsInSources is the mutant: a bundle that simply packs the files, the tree and the journal of the nodes has all
// that was planted.
func (s *secretStory) wantFindsInSources() {
	var naive string
	for _, host := range serviceHosts {
		naive += s.run(host, "marsadm tree; journalctl --no-pager; "+
			"grep -rah '' /etc/mars /etc/default/marsd /root/guest /mars/local-*/events /mars/resource-app/local-*/drill-output; true")
	}
	typedOnly := []string{"invitation", "token in an invitation", "password in a target"} // no file ever has them
	for _, set := range []planted{s.secrets, s.local, s.links} {
		found := set.findIn(naive)
		for _, kind := range set {
			if found[kind] == "" && !slices.Contains(typedOnly, kind) {
				s.t.Errorf("the search does not find the %s even in the files of the nodes", kind)
			}
		}
	}
}
