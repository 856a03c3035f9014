package realnode

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// The import paths of the programs of a node.
const (
	Marsd   = "mars/cmd/marsd"
	Marsadm = "mars/cmd/marsadm"
)

// Build puts the programs with the given import paths into dir. flags are those of go build, each as one word.
//
// All processes of a user build in one directory, where go build links a program only if its sources have changed. So
// the packages of a test run share one build. A later build does not change the files in dir.
func Build(dir string, flags []string, programs ...string) error {
	return BuildWith([]string{"go"}, dir, flags, programs...)
}

// BuildWith is Build with another command line in the place of "go".
func BuildWith(goCommand []string, dir string, flags []string, programs ...string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	shared, err := os.UserCacheDir()
	if err != nil {
		return goBuild(goCommand, dir, flags, programs)
	}
	shared = filepath.Join(shared, "mars-programs", "build")
	for _, flag := range flags {
		name, _, _ := strings.Cut(flag, "=")
		shared += name
	}
	lock, err := Lock(shared)
	if err != nil {
		return goBuild(goCommand, dir, flags, programs) // the cache can be read-only
	}
	defer lock.Close()
	if err := buildForRun(goCommand, shared, flags, programs); err != nil {
		return err
	}
	for _, p := range programs {
		from, to := filepath.Join(shared, path.Base(p)), filepath.Join(dir, path.Base(p))
		if os.Link(from, to) == nil {
			continue
		}
		// A file that this process writes stays open in children that it forks meanwhile, and cannot be executed then.
		if err := run("sh", "-c", `rm -f "$1" && cp "$0" "$1"`, from, to); err != nil {
			return err
		}
	}
	return nil
}

// workDir matches the directory in which one call of go test keeps all its test binaries.
var workDir = regexp.MustCompile(`^.*/go-build\d+/`)

// buildForRun is goBuild, unless the same call of go test has made the last build in dir. Even without a change, go
// build takes a second.
func buildForRun(goCommand []string, dir string, flags, programs []string) error {
	work, note := workDir.FindString(os.Args[0]), dir+".last"
	order := fmt.Sprintln(work, flags, programs)
	if last, _ := os.ReadFile(note); work != "" && string(last) == order {
		return nil
	}
	if err := os.RemoveAll(note); err != nil {
		return err
	}
	if err := goBuild(goCommand, dir, flags, programs); err != nil {
		return err
	}
	return os.WriteFile(note, []byte(order), 0o600)
}

// goBuild omits the debug information, to link faster. Stack traces and profiles do not need it.
func goBuild(goCommand []string, dir string, flags, programs []string) error {
	return run(goCommand[0], slices.Concat(goCommand[1:], []string{"build", "-ldflags=-w", "-o", dir + "/"}, flags, programs)...)
}

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

// Lock waits until no other caller builds in dir, and creates the parent of dir. Closing the file releases the lock.
func Lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
