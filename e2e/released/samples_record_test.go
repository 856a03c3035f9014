//go:build e2e

package released

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/klauspost/compress/zstd"

	"mars/e2e/internal/rig"
	"mars/internal/sys/lists"
)

var recordSamples = flag.Bool("record-samples", false, "let TestSamples record its samples; see testdata/README.md")

// recordSample lets the programs of a release store the features of a sample, and writes its file.
func recordSample(t *testing.T, s sample) {
	disguiseMachine(t)
	c := newSampleCluster(t, s)
	forFeatures := func(step func(feature) func(*scene)) {
		for _, f := range s.features {
			if run := step(f); run != nil {
				t.Run(f.name, func(t *testing.T) { run(newScene(t, c, s, f)) })
			}
		}
		if t.Failed() {
			t.FailNow()
		}
	}

	for _, n := range c.Nodes {
		n.Bin = rig.ReleasedBin(t, s.release)
		if s.hasSince(release07) {
			n.Args = append(n.Args, sampleEventsAge)
		}
	}
	c.Form()
	awaitPools(c)
	forFeatures(func(f feature) func(*scene) { return f.record })
	if s.backTo != "" {
		endSample(c, s)
		c.RunVersion(s.backTo)
		forFeatures(func(f feature) func(*scene) { return f.afterBack })
	}
	forFeatures(func(f feature) func(*scene) { return f.beforeEnd })
	endSample(c, s)
	forFeatures(func(f feature) func(*scene) { return f.afterEnd })

	if err := packSample(c.Dir, s.file()); err != nil {
		t.Fatal(err)
	}
}

// disguiseMachine gives the programs another host name and boot ID until the test ends. So a sample tells nothing about
// the machine, and marsd opens it as after a reboot on every machine, also on this one.
func disguiseMachine(t *testing.T) {
	for _, kind := range []string{"mnt", "uts"} {
		own, ownErr := os.Readlink("/proc/self/ns/" + kind)
		parents, parentErr := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", os.Getppid(), kind))
		if err := errors.Join(ownErr, parentErr); err != nil || own == parents {
			t.Fatalf("the recorder needs namespaces of its own: give go test the option -exec 'unshare --mount --uts' (%v)", err)
		}
	}
	if err := syscall.Sethostname([]byte("sample")); err != nil {
		t.Fatal(err)
	}
	const bootID = "/proc/sys/kernel/random/boot_id"
	file := filepath.Join(t.TempDir(), "boot_id")
	rig.WriteFile(t, file, 0o444, "11111111-2222-4333-8444-555555555555\n")
	if err := syscall.Mount(file, bootID, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(bootID, 0); err != nil {
			t.Error(err)
		}
	})
}

// awaitPools waits until hosta knows the pool of each node that has one.
func awaitPools(c *rig.Cluster) {
	a := c.Nodes[0]
	for _, n := range c.Nodes {
		if rig.Exists(n.Path("pool")) {
			a.WaitFor("knows the pool of "+n.Name, func() bool {
				return a.Link("actual-"+n.Name+"/pool-fast") != "" && a.Link("actual-"+n.Name+"/time") != ""
			})
		}
	}
}

// endSample kills or stops the daemons that run. All get their signal before any has ended, so that none reacts to the
// end of another.
func endSample(c *rig.Cluster, s sample) {
	signal := syscall.SIGTERM
	if s.killed {
		signal = syscall.SIGKILL
	}
	running := lists.Filter(c.Nodes, (*rig.Node).Running)
	for _, n := range running {
		n.Signal(signal)
	}
	for _, n := range running {
		err := n.Process.Wait()
		if err != nil && !s.killed {
			c.T.Fatalf("stop marsd of %s: %v", n.Name, err)
		}
	}
}

// notInSample has the names in the directory of a node that do not outlast a reboot, or belong to the rig.
var notInSample = []string{"run", "marsd.log", "sick", "sick.log", "backing", "bad-sector"}

// packSample writes the files below dir to an archive for rig.Unpack.
func packSample(dir, file string) error {
	var packed bytes.Buffer
	// The window spans a whole node, because the nodes have much in common.
	compressor, err := zstd.NewWriter(&packed, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(64*rig.MiB))
	if err != nil {
		return err
	}
	archive := tar.NewWriter(compressor)
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isOfNode, _ := filepath.Match("host?/*", name) // the pattern is valid
		isLeftOut := isOfNode && slices.Contains(notInSample, entry.Name())
		switch {
		case isLeftOut && entry.IsDir():
			return fs.SkipDir
		case isLeftOut || entry.Type() == fs.ModeSocket:
			return nil
		}
		return packEntry(archive, dir, name)
	})
	if err := errors.Join(err, archive.Close(), compressor.Close()); err != nil {
		return err
	}
	return os.WriteFile(file, packed.Bytes(), 0o644)
}

// packEntry adds a file, a link or a directory. It keeps the nanoseconds of the modification time, which is the stamp of a
// link, and leaves out the owner.
func packEntry(archive *tar.Writer, dir, name string) error {
	path := filepath.Join(dir, name)
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	header := tar.Header{Format: tar.FormatPAX, Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
	var content []byte
	switch info.Mode().Type() {
	case fs.ModeDir:
		header.Typeflag = tar.TypeDir
	case fs.ModeSymlink:
		header.Typeflag = tar.TypeSymlink
		header.Linkname, err = os.Readlink(path)
	default:
		header.Typeflag = tar.TypeReg
		content, err = os.ReadFile(path)
		header.Size = int64(len(content))
	}
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&header); err != nil {
		return err
	}
	_, err = archive.Write(content)
	return err
}
