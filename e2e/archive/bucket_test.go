package archive

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

const accessID, accessSecret = "id-of-the-test", "secret-of-the-test"

// server is SeaweedFS on a loopback address of its own, with the bucket "backups".
type server struct {
	*realnode.Process
	client  *minio.Client
	address string
	env     []string // for marsadm
	file    string   // the option for the same in a file
}

var installing sync.Mutex

// seaweed returns the path of the server, which it installs once.
func seaweed(t *testing.T) string {
	installing.Lock()
	defer installing.Unlock()
	cache, _ := os.UserCacheDir()
	dir := filepath.Join(cache, "mars-s3")
	if !rig.Exists(dir + "/bin/weed") {
		if out, err := exec.Command(testutil.Program(t, "micromamba"), "create", "-yq", "-p", dir, "-c", "conda-forge", "seaweedfs=4.18").CombinedOutput(); err != nil {
			t.Fatalf("install SeaweedFS: %v\n%s", err, out)
		}
	}
	return dir + "/bin/weed"
}

func startServer(t *testing.T, locks bool) *server {
	ip, _, _ := strings.Cut(rig.LoopbackAddrs(t, 1)[0], ":")
	dir, s := rig.WorkDir(t), &server{address: ip + ":8333"}
	rig.WriteFile(t, dir+"/s3.json", 0o600, `{"identities":[{"name":"test","credentials":[{"accessKey":"`+accessID+`","secretKey":"`+
		accessSecret+`"}],"actions":["Admin","Read","Write","List"]}]}`)
	// The server puts sockets into /tmp, so it gets its own.
	cmd := exec.Command("unshare", "--mount", "sh", "-c", `exec 3<"$1"; shift; mount --bind "$0" /tmp && cd /tmp && exec /proc/self/fd/3 "$@"`, dir, seaweed(t),
		"server", "-dir=/tmp", "-ip="+ip, "-ip.bind="+ip, "-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=100",
		"-s3", "-s3.config=/tmp/s3.json", "-s3.port.iceberg=0")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=/tmp"}
	var err error
	if s.Process, err = realnode.Start(cmd, realnode.Log(dir+"/log")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	s.client, _ = minio.New(s.address, &minio.Options{Creds: credentials.NewStaticV4(accessID, accessSecret, ""), MaxRetries: 1})
	if err := s.Await(rig.WaitLimit, "the bucket is made", func() bool {
		return s.client.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{ObjectLocking: locks}) == nil
	}); err != nil {
		t.Fatal(err)
	}
	s.env = []string{"AWS_ENDPOINT_URL=http://" + s.address, "AWS_ACCESS_KEY_ID=" + accessID, "AWS_SECRET_ACCESS_KEY=" + accessSecret}
	rig.WriteFile(t, dir+"/credentials", 0o600, strings.Join(s.env, "\n"))
	s.file = "--credentials=" + dir + "/credentials"
	return s
}

// keepsSecrets checks that neither the tree nor the log of a node has the endpoint, the credentials or the key.
func (s *server) keepsSecrets(n *rig.Node) {
	text := n.Log() + n.Adm("tree") + string(rig.ReadFile(n.T, n.Root()+"/resource-db/local-"+n.Name+"/archives"))
	for _, secret := range []string{s.address, accessID, accessSecret, "MARS-SIGNING"} {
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
		for o := range s.client.ListObjectsIter(t.Context(), "backups", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
			if _, until, _ := s.client.GetObjectRetention(t.Context(), "backups", o.Key, o.VersionID); strings.Contains(o.Key, ".day.") {
				return until != nil && time.Until(*until) > 30*24*time.Hour
			}
		}
		return false
	})
	rig.WantSaid(a, 1, "has --lock 30d", "set-archive", "r0", target, "7d", "--no-encryption", s.file)
	a.Stop()
	alone(t, s.env, 0, "still locked", "archive", "prune", target, "--force") // the first note
	for o := range s.client.ListObjectsIter(t.Context(), "backups", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		s.client.RemoveObject(t.Context(), "backups", o.Key, minio.RemoveObjectOptions{VersionID: o.VersionID})
		s.client.PutObject(t.Context(), "backups", o.Key, strings.NewReader("ransom"), 6, minio.PutObjectOptions{})
		if err := s.client.RemoveObject(t.Context(), "backups", o.Key, minio.RemoveObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	loop := testutil.PlainLoopDevice(t, rig.MiB)
	alone(t, s.env, 0, "restored r0", "restore", target, loop, "--force")
	rig.Same(t, "the restored device", rig.ReadFile(t, loop), image)
	alone(t, append(s.env, "AWS_SECRET_ACCESS_KEY=wrong"), 1, "check AWS_SECRET_ACCESS_KEY", "archive", "list", target)
}
