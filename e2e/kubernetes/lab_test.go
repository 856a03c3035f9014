//go:build e2e

// Package kubernetes installs the packaged manifests and image on a real Kubernetes with the official sidecars.
// The cluster runs in namespaces of this machine (testdata/lab.sh). Its programs are kept in the user's cache
// directory, below mars-k8s. With MARS_E2E_KEEP=1 a failed test keeps its logs.
package kubernetes_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

const timeout = 4 * time.Minute

// The nodes. Kubernetes allows dots in their names, and MARS does not.
const a, b, c = "a.lab", "b.lab", "c.lab"

type lab struct {
	t     *testing.T
	dir   string
	nodes []string
	env   []string
	enter []string // runs a command in the namespaces of the cluster, once they exist
}

func newLab(t *testing.T, nodes ...string) *lab {
	if os.Geteuid() != 0 {
		testutil.Skip(t, "Kubernetes needs root")
	}
	for _, program := range []string{"micromamba", "mmdebstrap", "openssl", "pgrep"} {
		testutil.Program(t, program)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	cache = filepath.Join(cache, "mars-k8s")
	dir, err := os.MkdirTemp("", "mars-k8s-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() || os.Getenv("MARS_E2E_KEEP") == "" {
			os.RemoveAll(dir)
		}
	})
	path := fmt.Sprintf("PATH=%[1]s/kubernetes/bin:%[1]s/debian/usr/bin:%[1]s/debian/usr/sbin:%s", cache, os.Getenv("PATH"))
	l := &lab{t: t, dir: dir, nodes: nodes}
	l.env = append(os.Environ(), path, "CACHE="+cache, "LAB="+dir, "KUBECONFIG="+dir+"/admin.conf", "KUBECACHEDIR="+dir+"/cache")
	l.run(`testdata/fetch.sh $CACHE
		make -C ../.. image BIN=$LAB/bin IMAGE_BASE=$CACHE/image-base.tar IMAGE_FILE=$LAB/images/mars.tar
		mkdir $LAB/log $LAB/overlay
		cp -r ../../packaging/kubernetes $LAB/manifests
		cp testdata/lab.sh $LAB; cp testdata/kustomization.yaml $LAB/overlay
		sed 's/^kernel-nbd = on/kernel-nbd = off/' $LAB/manifests/marsd.conf >$LAB/overlay/marsd.conf`)
	l.startControlPlane()
	for _, node := range nodes {
		l.boot(node)
	}
	l.await("kubectl wait --for=condition=Ready --timeout=10s nodes "+strings.Join(nodes, " "), "")
	return l
}

func (l *lab) startControlPlane() {
	const settings = "cat /proc/sys/vm/overcommit_memory /proc/sys/kernel/panic /proc/sys/kernel/panic_on_oops /proc/self/cgroup"
	before := l.run(settings)
	var log testutil.Log
	cmd := exec.Command("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", l.dir+"/lab.sh", "cluster")
	cmd.Env, cmd.Stdout, cmd.Stderr = l.env, &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { _ = cmd.Wait(); close(ended) }()
	l.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		l.enter = nil
		if l.run(settings) != before {
			l.t.Error("the lab has changed settings of the machine")
		}
	})
	testutil.WaitFor(l.t, timeout, "the control plane runs", func() bool {
		select {
		case <-ended:
			l.t.Fatalf("the lab has ended:\n%s", &log)
		default:
		}
		_, err := os.Stat(l.dir + "/ready")
		return err == nil
	})
	l.enter = []string{"nsenter", "-n", "-m", "-p", "-w", "-t", l.run(fmt.Sprint("pgrep -P ", cmd.Process.Pid))}
	l.t.Cleanup(func() {
		if l.t.Failed() {
			out, _ := l.try(`kubectl get -A pods,pvc,pv,volumesnapshots; kubectl events -A --types=Warning | grep -v ClusterDNS | tail -n 20
				tail -n 8 */log/pods/mars_*/*/*.log`)
			l.t.Log(out)
		}
		for _, node := range l.nodes {
			l.kill(node)
		}
	})
}

func (l *lab) boot(node string) {
	l.run("./lab.sh node " + node + " " + map[string]string{a: "11", b: "12", c: "13"}[node])
}
func (l *lab) kill(node string) { l.run("./lab.sh kill " + node) }

func (l *lab) try(script string) (string, error) {
	line := append(l.enter, "bash", "-eo", "pipefail", "-c", script)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = l.env
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// run runs a script that has to succeed.
func (l *lab) run(script string) string {
	l.t.Helper()
	out, err := l.try(script)
	if err != nil {
		l.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// await repeats a script until it succeeds and prints a text.
func (l *lab) await(script, text string) {
	l.t.Helper()
	end := time.Now().Add(testutil.Extended(timeout))
	for tick := time.Tick(2 * time.Second); ; <-tick { // kubectl is too expensive for testutil.WaitFor
		out, err := l.try(script)
		if err == nil && strings.Contains(out, text) {
			return
		}
		if time.Now().After(end) {
			l.t.Fatalf("%s: %v, want %q:\n%s", script, err, text, out)
		}
	}
}

func (l *lab) apply(objects ...string) {
	l.t.Helper()
	l.run("kubectl create --validate=false -f - <<'END'\n---\n" + strings.Join(objects, "\n---\n") + "\nEND")
}
