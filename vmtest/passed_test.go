package vmtest

import (
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// passedFile holds the digest of everything that only these tests check, as of their last success. While nothing in it has changed, the
// short tier does not boot machines.
const passedFile = "passed"

// checkedHere are the directories that only a machine with a kernel of its own can test.
var checkedHere = []string{"../device/kernel", "../device/internal/ublk", "../packaging", "."}

// notChecked are directories and files below them that no machine needs. The devices of attach-fuse work on any kernel
// with loop devices; package e2e tests them.
var notChecked = []string{"../packaging/completion", "../packaging/grafana", "../packaging/prometheus",
	"../packaging/image", "../packaging/kubernetes", "../packaging/libvirt",
	"../device/kernel/fuse.go", "../device/kernel/loop.go", "../device/kernel/dead.go"}

// checkedDigest covers names and contents below checkedHere, without comments and unit tests.
func checkedDigest() (string, error) {
	sum := sha256.New()
	for _, dir := range checkedHere {
		err := filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
			unitTest := strings.HasSuffix(name, "_test.go") && dir != "."
			if err != nil || e.IsDir() || name == passedFile || unitTest || slices.Contains(notChecked, filepath.Dir(name)) || slices.Contains(notChecked, name) {
				return err
			}
			text, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			if strings.HasSuffix(name, ".go") {
				text = withoutComments(text)
			}
			one := sha256.Sum256(text)
			sum.Write([]byte(name + "\x00"))
			sum.Write(one[:])
			return nil
		})
		if err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// withoutComments returns the tokens of a Go file, with those comments that are directives.
func withoutComments(text []byte) []byte {
	var s scanner.Scanner
	files := token.NewFileSet()
	s.Init(files.AddFile("", -1, len(text)), text, nil, scanner.ScanComments)
	var out []byte
	for {
		_, tok, literal := s.Scan()
		switch {
		case tok == token.EOF:
			return out
		case tok != token.COMMENT || strings.HasPrefix(literal, "//go:"):
			out = append(out, tok.String()+" "+literal+"\n"...)
		}
	}
}

// skipUnchanged ends a test of the short tier if the last success was with the same sources.
func skipUnchanged(t testing.TB) {
	t.Helper()
	if !testing.Short() {
		return
	}
	now, err := checkedDigest()
	if err != nil {
		t.Fatal(err)
	}
	if last, err := os.ReadFile(passedFile); err == nil && strings.TrimSpace(string(last)) == now {
		t.Skip("device/kernel, packaging and vmtest are as they were when this passed")
	}
}

// notePassed keeps the digest after a success of the whole package in which machines were booted.
func notePassed() error {
	if flag.Lookup("test.run").Value.String() != "" || flag.Lookup("test.skip").Value.String() != "" || theLab.lab == nil || theLab.err != nil {
		return nil
	}
	now, err := checkedDigest()
	if err != nil {
		return err
	}
	return os.WriteFile(passedFile, []byte(now+"\n"), 0o644)
}

func TestWithoutComments(t *testing.T) {
	const code = "//go:build linux\n\npackage p\n\nfunc f() string { return \"// text\" }\n"
	commented := strings.Replace(code, "func f", "// f returns a text.\nfunc f", 1)
	if got := withoutComments([]byte(commented)); string(got) != string(withoutComments([]byte(code))) {
		t.Errorf("a comment changes the digest:\n%s", got)
	}
	for old, changed := range map[string]string{"linux": "arm64", "// text": "// other"} {
		if string(withoutComments([]byte(strings.Replace(code, old, changed, 1)))) == string(withoutComments([]byte(code))) {
			t.Errorf("the digest does not change with %q", old)
		}
	}
}
