//go:build e2e

package admission

import (
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestRotateSecret: the secret of a cluster is rotated under load. A node that is down meanwhile is reported. The
// rotation completes after it has the new secret.
func TestRotateSecret(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 3)
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	image, disks := rig.Replicate(a, b, rig.MiB)
	old, err := os.ReadFile(a.Secret)
	if err != nil {
		t.Fatal(err)
	}
	l := rig.StartLoad(a, image)
	d.Stop()
	if out := a.Adm("rotate-secret"); !strings.Contains(out, "Next: copy that file, mode 0600, to hostb hostc") {
		t.Errorf("rotate-secret does not name the nodes that lack the new secret: %s", out)
	}
	b.CopySecret(a)
	b.WaitFor("has the new secret, and only hostc lacks it", func() bool {
		return strings.Contains(b.Link("actual-"+b.Name+"/secrets"), ",") && strings.Contains(a.Adm("rotate-secret", "status"), "without the new secret: hostc.")
	})
	l.More(a, 50)
	d.CopySecret(a)
	d.Start()
	for _, n := range c.Nodes {
		n.WaitFor("has only the new secret", func() bool {
			now, err := os.ReadFile(n.Secret)
			return err == nil && len(now) == len(old) && string(now) != string(old)
		})
	}
	l.More(a, 50)
	l.Finish()
	rig.Settle(a, b)
	rig.EqualDisks(t, image, a, disks)

	// A node with the old secret is rejected.
	d.Stop()
	if err := os.WriteFile(d.Secret, old, 0o600); err != nil {
		t.Fatal(err)
	}
	d.StartNoWait()
	d.WaitFor("logs why it is rejected", func() bool { return strings.Contains(d.Log(), "does not hold the same cluster secret") })
}

// TestRotateSecretFile: without marsd, rotate-secret adds the new secret to the file and keeps the mode of the file.
func TestRotateSecretFile(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.Apart()).Nodes[0]
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Adm("rotate-secret")
	st, err := os.Stat(a.Secret)
	if err != nil || st.Mode().Perm() != 0o600 || st.Size() != 2*65 {
		t.Fatalf("after rotate-secret the secret file is %v (%v), want mode 0600 and two secrets", st, err)
	}
	a.Start()
	a.WaitFor("has only the new secret, because there is no other node", func() bool { st, err := os.Stat(a.Secret); return err == nil && st.Size() == 65 })
}
