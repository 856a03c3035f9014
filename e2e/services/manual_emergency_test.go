//go:build e2e

package services

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// emergencySteps returns the commands of docs/EMERGENCY.md by heading, and by the number of their step.
func emergencySteps(t testing.TB) map[string]map[int]string {
	t.Helper()
	step, command := regexp.MustCompile(`(?m)^(\d+)\. (.*(?:\n   .*)*)`), regexp.MustCompile("`(marsadm [^`]+)`")
	steps := map[string]map[int]string{}
	for section := range strings.SplitSeq(string(rig.ReadFile(t, "../../docs/EMERGENCY.md")), "\n## ") {
		heading, text, _ := strings.Cut(section, "\n")
		steps[heading] = map[int]string{}
		for i, s := range step.FindAllStringSubmatch(text, -1) {
			var list []string
			for _, m := range command.FindAllStringSubmatch(s[2], -1) {
				list = append(list, m[1])
			}
			steps[heading][i+1] = strings.Join(list, "; ")
		}
	}
	return steps
}

// TestEmergencyPage causes each situation in docs/EMERGENCY.md and runs the commands of the page. Afterwards no node
// reports a problem, and no more data is lost than the page says.
func TestEmergencyPage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(append([]string{"--emergency-hold", "500ms"}, rig.FastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	const size = 16 * rig.MiB
	sick := rig.NewSickDisk(a, size)
	diskB := b.Disk("disk", size)
	a.CreateResource(sick.Path)
	b.JoinResource(diskB)
	a.ResyncByHand() // the page has a step for that case
	steps := emergencySteps(t)
	// both makes b primary by force while a client has the device of a open. Each side has a write that the other one
	// lacks.
	both := func() (client *nbdclient.Client) {
		client = a.Client()
		b.PauseFetch()
		if err := client.Write(t.Context(), bytes.Repeat([]byte{'A'}, 4096), 0); err != nil {
			t.Fatal(err)
		}
		b.Adm("primary", "--force", "r0")
		b.Adm("resume-fetch", "r0")
		b.Adm("wait-resource", "r0", "is-device")
		rig.WriteAt(t, b, 0, 'B')
		return client
	}
	var client *nbdclient.Client
	type typed struct {
		on   *rig.Node
		step int    // its number on the page
		disk string // replaces DISK in the command
	}
	for _, s := range []struct {
		situation string
		happens   func()
		typed     []typed
		then      func()    // further steps of the page that are no commands
		primary   *rig.Node // at the end
		kept      byte      // the first byte of the device at the end
	}{
		{"The primary is dead", a.Kill, []typed{{on: b, step: 2}, {on: b, step: 3}}, a.Start, b, '0'},
		{"The primary has crashed or rebooted", a.Kill, nil, a.Start, a, '0'},
		{"Split brain", func() { both().Close() }, []typed{{on: a, step: 4}}, nil, b, 'B'},
		{"The log space is full", func() {
			a.Adm("set-emergency-limit", "r0", "99")
			rig.WriteAt(t, a, 0, 'E')
			a.WaitUnlogged()
			a.Adm("set-emergency-limit", "r0", "0")
			a.WaitView("is-emergency", "0")
		}, []typed{{on: a, step: 2}, {on: b, step: 3}}, nil, a, 'E'},
		{"A disk of the primary has failed", func() {
			sick.Fail("pread", "pwrite", "zero", "trim")
			rig.WriteAt(t, a, 0, 'D')
			a.WaitView("disk-error", "-5")
		},
			[]typed{{on: b, step: 2}, {on: a, step: 3}, {on: a, step: 5, disk: a.Disk("new", size)}}, nil, b, 'D'},
		{"A disk of a secondary has failed", func() {
			b.Stop()
			if err := os.Remove(diskB); err != nil {
				t.Fatal(err)
			}
			b.Disk(filepath.Base(diskB), size)
			b.Start()
		}, []typed{{on: b, step: 1}}, nil, a, '0'},
		{"A disk of a secondary has failed", func() {
			b.Stop()
			if err := os.Remove(diskB); err != nil {
				t.Fatal(err)
			}
			b.Start()
		}, []typed{{on: b, step: 2}, {on: b, step: 4, disk: b.Disk("new", size)}}, nil, a, '0'},
		{"All nodes were off", func() { a.Kill(); b.Kill() }, nil, func() { b.Start(); a.Start() }, a, '0'},
		{"A failover to the wrong node", func() { client = both() }, []typed{{on: a, step: 2}, {on: b, step: 4}}, func() { client.Close() }, a, 'A'},
	} {
		if !t.Run(s.situation, func(t *testing.T) {
			rig.WriteAt(t, a, 0, '0')
			rig.Settle(a, b)
			commands := steps[s.situation]
			if len(commands) == 0 || slices.ContainsFunc(s.typed, func(x typed) bool { return commands[x.step] == "" }) {
				t.Fatalf("docs/EMERGENCY.md lacks commands for this situation; it has %v", commands)
			}
			s.happens()
			for _, x := range s.typed {
				operator.Do(c, x.on, strings.NewReplacer("RES", "r0", "DISK", x.disk).Replace(commands[x.step]))
			}
			if s.then != nil {
				s.then()
			}
			s.primary.Adm("wait-resource", "r0", "is-device")
			operator.IsFine(c)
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
