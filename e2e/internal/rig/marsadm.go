//go:build e2e

package rig

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"mars/internal/testkit/testutil"
)

// Slack is how much longer than its --timeout a command may take: two seconds, and four times what starting marsadm
// takes at the moment.
func Slack(n *Node) time.Duration {
	n.T.Helper()
	began := time.Now()
	n.Adm("version")
	return 2*time.Second + 4*time.Since(began)
}

// MustFail runs a command that cannot succeed. It must return an error in time and change no setting.
func MustFail(n *Node, timeout time.Duration, args ...string) (stderr string) {
	n.T.Helper()
	before, limit := DesiredLinks(n), timeout+Slack(n)
	began := time.Now()
	out, stderr, code := n.Try(append(args, fmt.Sprintf("--timeout=%g", timeout.Seconds()))...)
	took := time.Since(began)
	if code == 0 {
		n.T.Errorf("%v on %s: exit code 0, want an error: %s%s", args, n.Name, out, stderr)
	}
	if took > limit {
		n.T.Errorf("%v --timeout=%v on %s took %v, want at most %v", args, timeout, n.Name, took, limit)
	}
	if diff := ChangedLinks(before, DesiredLinks(n)); len(diff) > 0 {
		n.T.Errorf("%v on %s failed (%s) and has changed %v", args, n.Name, strings.TrimSpace(stderr), diff)
	}
	if !strings.Contains(stderr, "ERROR: ") {
		n.T.Errorf("%v on %s: the error lacks its prefix: %q", args, n.Name, stderr)
	}
	return stderr
}

// PauseFetch returns when n fetches no more logs of r0.
func (n *Node) PauseFetch() {
	n.T.Helper()
	n.PauseFetchOf("r0")
}

// PauseFetchOf returns when n fetches no more logs of the resources. pause-fetch alone returns before marsd has stopped.
func (n *Node) PauseFetchOf(resources ...string) {
	n.T.Helper()
	for _, res := range resources {
		n.Adm("pause-fetch", res)
		n.waitViewOf(res, "is-fetch", "0")
	}
}

// TakeOver makes n primary by force, with the commands of the manual.
func (n *Node) TakeOver() {
	n.T.Helper()
	n.Adm("pause-fetch", "r0")
	n.Adm("primary", "--force", "r0")
	n.Adm("resume-fetch", "r0")
}

// failoverResult is the output of failover --json.
type failoverResult struct {
	Errors   []struct{ Code, Resource, Message, Hint string }
	Messages []string
	Failover []struct {
		Method         string
		Done           bool
		LostBytes      int64    `json:"lost_bytes"`
		LostSeconds    *float64 `json:"lost_seconds"`
		Unknown        []string
		KeepsConfirmed bool `json:"keeps_confirmed"`
	}
	Warnings string
}

// Failover runs the command, which must succeed, or be refused with the given code.
func (n *Node) Failover(code string, args ...string) (r failoverResult) {
	n.T.Helper()
	out, errs, exit := n.Try(append([]string{"failover", "--json"}, args...)...)
	err := json.Unmarshal([]byte(out), &r)
	expected := exit == 0 && len(r.Errors) == 0
	if code != "" {
		expected = exit == 1 && len(r.Errors) == 1 && r.Errors[0].Code == code
	}
	if err != nil || !expected {
		n.T.Fatalf("failover %q on %s: exit code %d, want the refusal %q (%v):\n%s%s", args, n.Name, exit, code, err, out, errs)
	}
	r.Warnings = errs
	return r
}

// admLimit is the time limit for one marsadm.
const admLimit = 90 * time.Second

// keyHint is how marsadm asks for a key for a new directory target.
const keyHint = "HINT: give --key FILE, which marsadm archive key DIR makes"

// Try runs marsadm and returns its output and its exit code. If marsadm asks for the key of a new directory target, Try
// chooses plain text. It gives that option only then, because it would also turn off the encryption of a known target.
func (n *Node) Try(args ...string) (stdout, stderr string, code int) {
	n.T.Helper()
	stdout, stderr, code = n.tryOnce(args)
	if code == 1 && strings.Contains(stderr, keyHint) {
		return n.tryOnce(append([]string{"--no-encryption"}, args...))
	}
	return stdout, stderr, code
}

func (n *Node) tryOnce(args []string) (stdout, stderr string, code int) {
	n.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(admLimit))
	defer cancel()
	cmd := n.Marsadm(ctx, args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		n.T.Fatalf("marsadm %s on %s does not end within %v\n%s%s", strings.Join(args, " "), n.Name, admLimit, out.String(), errs.String())
	case errors.As(err, &exit):
		code = exit.ExitCode()
	case err != nil:
		n.T.Fatalf("marsadm on %s: %v", n.Name, err)
	}
	if strings.Contains(errs.String(), "DATA RACE") || strings.Contains(errs.String(), "panic:") {
		n.T.Errorf("marsadm %s on %s:\n%s", strings.Join(args, " "), n.Name, errs.String())
	}
	return out.String(), errs.String(), code
}

// Adm runs marsadm, which must succeed, and returns its output.
func (n *Node) Adm(args ...string) string {
	n.T.Helper()
	stdout, stderr, code := n.Try(args...)
	if code != 0 {
		n.T.Fatalf("marsadm %s on %s: exit code %d\n%s%s", strings.Join(args, " "), n.Name, code, stdout, stderr)
	}
	return stdout
}

// AlwaysConsent lets each later marsadm of this node accept losses. Unlike --yes, that works with every release.
func (n *Node) AlwaysConsent() { n.Env = append(n.Env, "MARS_YES=1") }

// View returns the value of a macro.
func (n *Node) View(macro, res string) string {
	n.T.Helper()
	return strings.TrimSpace(n.Adm("view-"+macro, res))
}

// WaitView waits until a macro of r0 has a value.
func (n *Node) WaitView(macro, want string) {
	n.T.Helper()
	n.waitViewOf("r0", macro, want)
}

// waitViewOf is WaitView for any resource.
func (n *Node) waitViewOf(res, macro, want string) {
	n.T.Helper()
	var last string
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s: view-%s is %q, want %q\n%s", n.Name, macro, last, want, n.Adm("view", "all"))
		}
	}()
	n.WaitFor("view-"+macro+" is "+want, func() bool {
		last = n.View(macro, res)
		return last == want
	})
}

// WaitUnlogged waits until writes to r0 bypass the log. view-is-emergency is 1 earlier, as soon as they have to.
func (n *Node) WaitUnlogged() {
	n.T.Helper()
	n.WaitFor("bypasses the log", n.isUnlogged)
}

// isUnlogged reports whether writes to r0 bypass the log.
func (n *Node) isUnlogged() bool {
	return n.Res("actual-"+n.Name+"/is-emergency") == "1"
}

// Primary makes this node primary of r0 by a handover.
func (n *Node) Primary() {
	n.T.Helper()
	n.Adm("primary", "r0")
}

// Exit codes of marsadm verify.
const (
	VerifyEqual      = 0
	VerifyDifferent  = 4
	VerifyIncomplete = 5
)

// WantSaid runs marsadm, and checks its exit code and a part of its output.
func WantSaid(n *Node, code int, text string, args ...string) {
	n.T.Helper()
	if out, errs, got := n.Try(append([]string{"--timeout=60"}, args...)...); got != code || !strings.Contains(out+errs, text) {
		n.T.Fatalf("marsadm %q on %s: exit code %d, want %d and %q:\n%s%s", args, n.Name, got, code, text, out, errs)
	}
}
