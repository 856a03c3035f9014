//go:build e2e

package archive

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode/seaweed"
	"mars/internal/testkit/testutil"
)

// server is SeaweedFS on a loopback address of its own, with the bucket "backups".
type server struct {
	*seaweed.Server
	env  []string // for marsadm
	file string   // the option for the same in a file
}

func startServer(t *testing.T, locks bool) *server {
	ip, _, _ := strings.Cut(rig.LoopbackAddrs(t, 1)[0], ":")
	dir := rig.WorkDir(t)
	s := &server{Server: seaweed.Start(t, ip, dir, locks)}
	s.env = []string{"AWS_ENDPOINT_URL=http://" + s.Address, "AWS_ACCESS_KEY_ID=" + seaweed.ID, "AWS_SECRET_ACCESS_KEY=" + seaweed.Secret}
	rig.WriteFile(t, dir+"/credentials", 0o600, strings.Join(s.env, "\n"))
	s.file = "--credentials=" + dir + "/credentials"
	return s
}

// keepsSecrets checks that neither the tree nor the log of a node has the endpoint, the credentials or the key.
func (s *server) keepsSecrets(n *rig.Node) {
	text := n.Log() + n.Adm("tree") + string(rig.ReadFile(n.T, n.Root()+"/resource-db/local-"+n.Name+"/archives"))
	for _, secret := range []string{s.Address, seaweed.ID, seaweed.Secret, "MARS-SIGNING"} {
		if strings.Contains(text, secret) {
			n.T.Errorf("%s shows %s", n.Name, secret)
		}
	}
}

// TestClusterIsGone: PostgreSQL runs on two volumes. The store is away for a minute, the primary dies, a table is dropped,
// and all nodes are deleted. marsadm alone restores the moment before the drop.
func TestClusterIsGone(t *testing.T) {
	c, p := postgres.NewPair(t, "db", "db.wal")
	a, b, s, dir := c.Nodes[0], c.Nodes[1], startServer(t, false), rig.WorkDir(t)
	const target = "s3://backups/site/one"
	a.Adm("create-resource", "db", a.Disk("data", postgres.DataSize))
	a.Adm("add-volume", "db", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "db")
	p.Create(a)
	b.Adm("join-resource", "db", b.Disk("data", postgres.DataSize), "wal="+b.Disk("wal", postgres.WALSize))
	b.Adm("attach-fuse", "db")
	b.Adm("wait-resource", "db", "is-consistent")
	alone(t, nil, 0, "", "archive", "key", dir)
	rig.WantSaid(b, 2, "--no-encryption", "set-archive", "db", target, "7d", s.file)
	b.Adm("set-archive", "db", target, "7d", "--key="+dir+"/writer.key", s.file)
	p.StartLoad()
	p.Commit(20)
	b.Adm("archive", "wait", "db")

	syscall.Kill(s.Pid, syscall.SIGSTOP)
	p.Commit(20)
	rig.WantSaid(b, 3, "the archive has all writes", "archive", "wait", "db", "--timeout=60")
	p.Commit(20)
	s.keepsSecrets(b)
	syscall.Kill(s.Pid, syscall.SIGCONT)

	a.Kill()
	p.Abort()
	b.Failover("", "db", "--force")
	if _, damage := p.RecoverOn(b); damage != "" {
		t.Fatal(damage)
	}
	p.StartLoad()
	committed := p.Commit(20)
	beforeDrop := p.Query("select now()")
	p.Query("drop table pgbench_history")
	b.Adm("archive", "wait", "db", "--timeout=600")
	p.Abort()
	a.Start() // it removes the devices that were left by the kill
	for _, n := range c.Nodes {
		n.Stop()
		rig.Tool(t, "rm", "-r", n.Root(), n.Path("data"), n.Path("wal"), n.Secret)
	}
	c.Nodes = nil

	key := "--key=" + dir + "/restore.key"
	if list := alone(t, s.env, 0, "wal=DISK", "archive", "list", target, key); strings.Count(list, "\nfrom") != 1 {
		t.Errorf("the archive has a gap:\n%s", list)
	}
	alone(t, s.env, 0, "PG_VERSION", "archive", "open", target, key, "--writable", "--", "unshare", "-m", "sh", "-c",
		"mount $MARS_DEVICE "+dir+" && ls "+dir+"/pg && umount "+dir)
	rig.Tool(t, "mkdir", "-p", b.Path("dev")) // RecoverOn mounts the files there
	alone(t, s.env, 0, "restored db", "restore", target, key, "--at", beforeDrop, b.Path("dev/db"), "wal="+b.Path("dev/db.wal"))
	if found, damage := p.RecoverOn(b); damage != "" || found < committed {
		t.Fatalf("%d transactions, want at least %d; %s", found, committed, damage)
	}
}

// TestObjectLock: an intruder with the credentials deletes and overwrites all objects, and the archive stays whole.
func TestObjectLock(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t)
	a, s := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0], startServer(t, true)
	const target = "s3://backups"
	a.CreateResource(a.Disk("disk", rig.MiB))
	rig.WantSaid(a, 1, "create the bucket first", "set-archive", "r0", "s3://missing", "7d", "--no-encryption", s.file)
	a.Adm("set-archive", "r0", target, "7d", "--lock=1d", "--no-encryption", s.file)
	image := a.FillDevice("r0", rig.MiB, 'A')
	a.Adm("archive", "wait", "r0")
	a.Adm("set-archive", "r0", target, "7d", "--lock=30d", "--no-encryption", s.file)
	a.WaitFor("has extended the lock of the base", func() bool {
		for o := range s.Client.ListObjectsIter(t.Context(), "backups", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
			if _, until, _ := s.Client.GetObjectRetention(t.Context(), "backups", o.Key, o.VersionID); strings.Contains(o.Key, ".day.") {
				return until != nil && time.Until(*until) > 30*24*time.Hour
			}
		}
		return false
	})
	rig.WantSaid(a, 1, "has --lock 30d", "set-archive", "r0", target, "7d", "--no-encryption", s.file)
	a.Stop()
	alone(t, s.env, 0, "still locked", "archive", "prune", target, "--force") // the first note
	for o := range s.Client.ListObjectsIter(t.Context(), "backups", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		s.Client.RemoveObject(t.Context(), "backups", o.Key, minio.RemoveObjectOptions{VersionID: o.VersionID})
		s.Client.PutObject(t.Context(), "backups", o.Key, strings.NewReader("ransom"), 6, minio.PutObjectOptions{})
		if err := s.Client.RemoveObject(t.Context(), "backups", o.Key, minio.RemoveObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	loop := testutil.PlainLoopDevice(t, rig.MiB)
	alone(t, s.env, 0, "restored r0", "restore", target, loop, "--force")
	rig.Same(t, "the restored device", rig.ReadFile(t, loop), image)
	alone(t, append(s.env, "AWS_SECRET_ACCESS_KEY=wrong"), 1, "check AWS_SECRET_ACCESS_KEY", "archive", "list", target)
}
