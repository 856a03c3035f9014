package services

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/sys/wait"
	"mars/internal/testkit/testutil"
)

// The names in the section PostgreSQL of the manual.
const (
	databasesPage   = "docs/integrate/DATABASES.md"
	postgresUnit    = "postgresql@15-main"
	postgresDir     = "/var/lib/postgresql/15/main"
	postgresAddress = "10.0.0.10"
	psqlProgram     = "/usr/lib/postgresql/15/bin/psql"
)

// postgresSection returns the commands and the file of that section.
func postgresSection(t testing.TB) (commands []step, file string) {
	_, text, _ := strings.Cut(string(rig.ReadFile(t, filepath.Join(rig.Repository, databasesPage))), "\n## PostgreSQL\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		if block[1] == "yaml" {
			file = block[2]
		} else {
			commands = append(commands, blockSteps(databasesPage, 0, strings.Split(block[2], "\n"))...)
		}
	}
	return commands, file
}

// postgresMachine has the programs and a share. Its database is new, whatever this machine does with its own.
const postgresMachine = container.InstallBuilt + `
rm /etc/systemd/system/marsd.service # setup enables the unit
mkdir -p /archive /srv/mars; mount --bind /srv/files /archive; mount -t tmpfs -o size=6G tmpfs /srv/mars
rm -rf /etc/postgresql/* /var/lib/postgresql/*; pg_createcluster --port 5432 15 main -- --no-sync`

// postgresLab has three machines, and a further network namespace for the client.
type postgresLab struct {
	t         *testing.T
	net       *rig.Network
	machines  map[string]*container.Machine // those that are on
	terminals map[string]*container.Terminal
}

var postgresHosts = manualHosts[:3]

func bootPostgresLab(t *testing.T, share string) *postgresLab {
	l := &postgresLab{t, rig.NewNetwork(t, len(postgresHosts)+1), map[string]*container.Machine{}, map[string]*container.Terminal{}}
	for i, host := range postgresHosts {
		l.machines[host] = container.Boot(t, host, l.net.Nodes[i], postgresMachine, share)
		l.terminals[host] = container.NewTerminal(t, manualEnv, l.machines[host].Enter()...)
		l.run(host, "systemctl start marsd "+postgresUnit) // as the packages do
	}
	t.Cleanup(l.showFailure)
	return l
}

func (l *postgresLab) showFailure() {
	if !l.t.Failed() {
		return
	}
	for host := range l.machines {
		out, _ := l.terminals[host].Run("marsadm status; readlink /mars/resource-db/actual-$HOSTNAME/service; " +
			"journalctl --output=short-precise | tail -n 40; tail -n 3 /var/log/postgresql/*.log")
		l.t.Logf("--- %s\n%s", host, out)
	}
}

func (l *postgresLab) run(host, command string) string {
	l.t.Helper()
	out, status := l.terminals[host].Run(command)
	if status != 0 {
		l.t.Fatalf("%s# %s: exit status %d\n%s", host, command, status, out)
	}
	return strings.TrimSpace(out)
}

func (l *postgresLab) typeAll(commands []step) {
	l.t.Helper()
	var said string
	for _, s := range commands {
		said += l.run(s.host, withToken(s.command, said)) + "\n"
	}
}

// await repeats a command until it succeeds, and returns its output.
func (l *postgresLab) await(host, command string) (out string) {
	l.t.Helper()
	err := testutil.Poll(90*time.Second, host+"# "+command, func() bool {
		var status int
		out, status = l.terminals[host].Run(command + " || { sleep 0.3; false; }")
		return status == 0
	})
	if err != nil {
		l.t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(out)
}

// awaitStandby returns the member that would take over from a primary.
func (l *postgresLab) awaitStandby(primary string) string {
	l.t.Helper()
	return l.await(primary, `marsadm status | grep -m 1 -oP 'would fail over to \Khost.'`)
}

// awaitStopped waits until a host has nothing of the service.
func (l *postgresLab) awaitStopped(host string) {
	l.t.Helper()
	l.await(host, fmt.Sprintf("! systemctl is-active %s && ! grep %s /proc/mounts && ! ip address | grep -F %s/",
		postgresUnit, postgresDir, postgresAddress))
}

// addressOn returns the line of ip(8) for the address of the service; "" if the host lacks it.
func (l *postgresLab) addressOn(host string) string {
	return l.run(host, "ip -oneline address show to "+postgresAddress)
}

// setLine switches the port of a host "up" or "down".
func (l *postgresLab) setLine(host, state string) {
	l.net.IP("-n", l.net.Hub, "link", "set", rig.BridgePort(slices.Index(postgresHosts, host)), state)
}

// powerOff also cuts the line, because the network namespace outlives the machine.
func (l *postgresLab) powerOff(host string) {
	l.setLine(host, "down")
	l.machines[host].Off()
	delete(l.machines, host)
}

// query connects to the address of the service.
func (l *postgresLab) query(limit time.Duration, sql string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	server := "host=" + postgresAddress + " user=postgres password=secret sslmode=disable"
	server += " keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=1500" // an address that leaves closes no connection
	line := l.net.Enter(len(postgresHosts), []string{psqlProgram, "-XAtq", "-c", sql, server})
	out, err := exec.CommandContext(ctx, line[0], line[1:]...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (l *postgresLab) mustQuery(sql string) string {
	l.t.Helper()
	out, err := l.query(time.Minute, sql)
	if err != nil {
		l.t.Fatalf("%s: %v: %s", sql, err, out)
	}
	return out
}

// ledger is a client that inserts numbers, and remembers each commit.
type ledger struct {
	next      int
	mu        sync.Mutex
	committed []commit
}

type commit struct {
	number string
	host   string // that has answered
	began  time.Time
}

// write commits a few times a second, until stop is called.
func (c *ledger) write(l *postgresLab) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for wait.Sleep(ctx, 250*time.Millisecond) == nil {
			c.next++
			number := strconv.Itoa(c.next)
			began := time.Now()
			host, err := l.query(testutil.Extended(5*time.Second), "insert into ledger values ("+number+") returning pg_read_file('/etc/hostname')")
			if err == nil {
				c.mu.Lock()
				c.committed = append(c.committed, commit{number, host, began})
				c.mu.Unlock()
			}
		}
	})
	l.t.Cleanup(writing.Wait)
	return func() {
		cancel()
		writing.Wait()
	}
}

func (c *ledger) commits() []commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.committed)
}

func (c *ledger) hasCommit(host string, since time.Time) bool {
	return slices.ContainsFunc(c.commits(), func(x commit) bool { return x.host == host && x.began.After(since) })
}

// expectOn waits for a new commit on a host. Then only that host must have the address, and no commit may be missing.
func (c *ledger) expectOn(l *postgresLab, host string) {
	l.t.Helper()
	since := time.Now()
	testutil.WaitFor(l.t, 90*time.Second, "a commit on "+host, func() bool { return c.hasCommit(host, since) })
	l.t.Logf("a commit on %s after %.1f s", host, time.Since(since).Seconds())
	for other := range l.machines {
		if line := l.addressOn(other); other != host && line != "" {
			l.t.Fatalf("%s answers, but %s has the address: %s", host, other, line)
		}
	}
	answered := c.commits()
	stored := strings.Fields(l.mustQuery("select * from ledger"))
	for _, x := range answered {
		if !slices.Contains(stored, x.number) {
			l.t.Fatalf("%s lacks the commit %s of %s", host, x.number, x.host)
		}
	}
}
