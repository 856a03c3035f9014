// Package seaweed runs SeaweedFS, a real S3 server, for tests.
package seaweed

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// The credentials of each Server.
const (
	ID     = "id-of-the-test"
	Secret = "secret-of-the-test"
)

// Server has the bucket "backups".
type Server struct {
	*realnode.Process
	Client  *minio.Client
	Address string
}

// program returns the path of the server, which it installs once.
func program(t *testing.T) string {
	cache, _ := os.UserCacheDir()
	dir := filepath.Join(cache, "mars-s3")
	_ = os.MkdirAll(cache, 0o700)         // Create reports a failure
	lock, err := os.Create(dir + ".lock") // the tests of several packages run at a time
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir + "/bin/weed"); err != nil {
		if out, err := exec.Command(testutil.Program(t, "micromamba"), "create", "-yq", "-p", dir, "-c", "conda-forge", "seaweedfs=4.18").CombinedOutput(); err != nil {
			t.Fatalf("install SeaweedFS: %v\n%s", err, out)
		}
	}
	return dir + "/bin/weed"
}

// Start starts a server with a loopback address and a directory of its own. It needs root, and ends with the test.
func Start(t *testing.T, ip, dir string, locks bool) *Server {
	s := &Server{Address: ip + ":8333"}
	err := os.WriteFile(dir+"/s3.json", []byte(`{"identities":[{"name":"test","credentials":[{"accessKey":"`+ID+`","secretKey":"`+
		Secret+`"}],"actions":["Admin","Read","Write","List"]}]}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	// The server puts sockets into /tmp, so it gets its own.
	cmd := exec.Command("unshare", "--mount", "sh", "-c", `exec 3<"$1"; shift; mount --bind "$0" /tmp && cd /tmp && exec /proc/self/fd/3 "$@"`, dir, program(t),
		"server", "-dir=/tmp", "-ip="+ip, "-ip.bind="+ip, "-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=100",
		"-s3", "-s3.config=/tmp/s3.json", "-s3.port.iceberg=0")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=/tmp"}
	if s.Process, err = realnode.Start(cmd, realnode.Log(dir+"/log")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	s.Client, _ = minio.New(s.Address, &minio.Options{Creds: credentials.NewStaticV4(ID, Secret, ""), MaxRetries: 1})
	if err := s.Await(testutil.Extended(2*time.Minute), "the bucket is made", func() bool {
		return s.Client.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{ObjectLocking: locks}) == nil
	}); err != nil {
		t.Fatal(err)
	}
	return s
}
