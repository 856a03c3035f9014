package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mars/internal/nbdclient"
	"mars/internal/testkit/testutil"
)

// emergencyRows returns the commands in the first table of docs/EMERGENCY.md, by situation.
func emergencyRows(t testing.TB) map[string][]string {
	t.Helper()
	page, err := os.ReadFile("../docs/EMERGENCY.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string][]string{}
	code := regexp.MustCompile("`([^`]+)`")
	for line := range strings.SplitSeq(string(page), "\n") {
		cells := strings.Split(line, " | ")
		if len(cells) != 4 || !strings.HasPrefix(line, "| **") {
			continue
		}
		situation := strings.ReplaceAll(strings.Split(cells[0], "**")[1], "`", "")
		rows[situation] = []string{}
		for _, m := range code.FindAllStringSubmatch(cells[2], -1) {
			rows[situation] = append(rows[situation], m[1])
		}
	}
	return rows
}

// TestEmergencyPage causes each situation in docs/EMERGENCY.md and runs the commands of the page. Afterwards no node
// reports a problem, and no more data is lost than the page says.
func TestEmergencyPage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(append([]string{"--emergency-hold", "500ms"}, fastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	const size = 16 * mib
	sick := newSickDisk(a, size)
	diskB := b.Disk("disk", size)
	a.CreateResource(sick.path)
	b.JoinResource(diskB)
	rows := emergencyRows(t)
	// both makes b primary by force while a client has the device of a open. Each side has a write that the other one
	// lacks.
	both := func() (client *nbdclient.Client) {
		client = a.Client()
		b.Adm("pause-fetch", "r0")
		if err := client.Write(t.Context(), bytes.Repeat([]byte{'A'}, 4096), 0); err != nil {
			t.Fatal(err)
		}
		b.Adm("primary", "--force", "r0")
		b.Adm("resume-fetch", "r0")
		b.Adm("wait-resource", "r0", "is-device")
		writeAt(t, b, 0, 'B')
		return client
	}
	var client *nbdclient.Client
	type typed struct {
		on   *Node
		span int    // index of the command in the row
		disk string // replaces DISK in the command
	}
	for _, s := range []struct {
		situation string
		happens   func()
		typed     []typed
		then      func() // further steps of the page that are no commands
		primary   *Node  // at the end
		kept      byte   // the first byte of the device at the end
	}{
		{"The primary is dead", a.Kill, []typed{{on: b}}, a.Start, b, '0'},
		{"The primary is dead for a moment", a.Kill, nil, a.Start, a, '0'},
		{"Split brain", func() { both().Close() }, []typed{{on: a}}, nil, b, 'B'},
		{"The log space is full", func() {
			a.Adm("set-emergency-limit", "r0", "99")
			writeAt(t, a, 0, 'E')
			a.WaitView("is-emergency", "1")
			a.Adm("set-emergency-limit", "r0", "0")
			a.WaitView("is-emergency", "0")
		}, []typed{{on: a}, {on: b, span: 1}}, nil, a, 'E'},
		{"A disk of the primary is gone", func() {
			sick.fail("pread", "pwrite", "zero", "trim")
			writeAt(t, a, 0, 'D')
			a.WaitView("disk-error", "-5")
		},
			[]typed{{on: b}, {on: a, span: 1, disk: a.Disk("new", size)}}, nil, b, 'D'},
		{"A disk of a secondary is gone", func() {
			b.Stop()
			if err := os.Remove(diskB); err != nil {
				t.Fatal(err)
			}
			b.Disk(filepath.Base(diskB), size)
			b.Start()
		}, []typed{{on: b}}, nil, a, '0'},
		{"A disk of a secondary is gone", func() {
			b.Stop()
			if err := os.Remove(diskB); err != nil {
				t.Fatal(err)
			}
			b.Start()
		}, []typed{{on: b, span: 1, disk: b.Disk("new", size)}}, nil, a, '0'},
		{"All nodes were off", func() { a.Kill(); b.Kill() }, nil, func() { b.Start(); a.Start() }, a, '0'},
		{"--force on the wrong node", func() { client = both() }, []typed{{on: a}, {on: b, span: 1}}, func() { client.Close() }, a, 'A'},
	} {
		if !t.Run(s.situation, func(t *testing.T) {
			writeAt(t, a, 0, '0')
			Settle(a, b)
			commands, found := rows[s.situation]
			if !found || len(commands) == 0 && len(s.typed) > 0 {
				t.Fatalf("docs/EMERGENCY.md has no commands for this situation; it has %v", rows)
			}
			s.happens()
			for _, x := range s.typed {
				c.do(x.on, strings.NewReplacer("RES", "r0", "DISK", x.disk).Replace(commands[x.span]))
			}
			if s.then != nil {
				s.then()
			}
			s.primary.Adm("wait-resource", "r0", "is-device")
			c.isFine()
			client := s.primary.Client()
			got := make([]byte, 4096)
			if err := client.Read(t.Context(), got, 0); err != nil || got[0] != s.kept {
				t.Errorf("the device begins with %q (%v), want %q", got[0], err, s.kept)
			}
			client.Close() // allows the handover back
			if s.primary != a {
				a.Primary()
				a.Adm("wait-resource", "r0", "is-device")
			}
		}) {
			break
		}
	}
}
