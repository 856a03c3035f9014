//go:build e2e

package vmtest

import (
	"bufio"
	"bytes"
	"context"
	"debug/elf"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// imageVersion changes with the code below.
const imageVersion = 2

// modules are drivers of the kernel, without those that they depend on.
var modules = []string{
	"virtio_pci", "virtio_blk", "virtio_net", "virtio_rng", "virtio_console", "nbd", "xfs", "drbd", "loop",
	"sch_netem", "sch_tbf", "sch_htb", "dm-mod", "dm-flakey", "dm-thin-pool", "libcrc32c", "ublk_drv", "fuse",
	"dm-crypt", "xts", "ecb", "algif_skcipher", "md-mod", "raid1",
	"configfs", "nvmet", "nvme-loop", "target_core_mod", "target_core_iblock", "target_core_file", "iscsi_target_mod",
}

// programs of the guest beside those of busybox; a name with a slash is installed there.
var programs = []string{
	"busybox", "bash", "fio", "mkfs.ext4", "e2fsck", "resize2fs", "mkfs.xfs", "xfs_repair", "xfs_growfs",
	"dmsetup", "blkdiscard", "ip", "tc", "ss", "drbdsetup", "drbdadm", "drbdmeta", "lib/drbd/drbdsetup-84", "lib/drbd/drbdadm-84",
	"nbdkit", "nbd-client", filePlugin,
}

const filePlugin = "lib/x86_64-linux-gnu/nbdkit/plugins/nbdkit-file-plugin.so"

//go:embed init.sh
var initScript []byte

// image is an archive for the kernel in the format cpio newc.
type image struct {
	w    *bufio.Writer
	size int64
	ino  int
	has  map[string]bool
	err  error
}

func newImage(w io.Writer) *image {
	return &image{w: bufio.NewWriterSize(w, 1<<20), has: make(map[string]bool)}
}

func (m *image) pad() {
	for ; m.size%4 != 0; m.size++ {
		m.err = errors.Join(m.err, m.w.WriteByte(0))
	}
}

func (m *image) entry(name string, mode int, data []byte) {
	m.ino++
	head := fmt.Sprintf("070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x",
		m.ino, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name)+1, 0)
	for _, part := range [][]byte{[]byte(head + name + "\x00"), data} {
		n, err := m.w.Write(part)
		m.size += int64(n)
		m.err = errors.Join(m.err, err)
		m.pad()
	}
}

// dir adds a directory and those above it.
func (m *image) dir(name string) {
	if name == "." || m.has[name] {
		return
	}
	m.dir(filepath.Dir(name))
	m.has[name] = true
	m.entry(name, 0o40755, nil)
}

// file adds a file, once.
func (m *image) file(name string, mode int, data []byte) {
	if m.has[name] {
		return
	}
	m.dir(filepath.Dir(name))
	m.has[name] = true
	m.entry(name, 0o100000|mode, data)
}

func (m *image) copyFile(name, from string) {
	data, err := os.ReadFile(from)
	m.err = errors.Join(m.err, err)
	m.file(name, 0o755, data)
}

func (m *image) close() error {
	m.entry("TRAILER!!!", 0, nil)
	return errors.Join(m.err, m.w.Flush())
}

// moduleDir returns the directory with the modules of the kernel below root.
func moduleDir(root string) (string, error) {
	found, _ := filepath.Glob(filepath.Join(root, "lib/modules/*/kernel"))
	if len(found) == 0 {
		found, _ = filepath.Glob(filepath.Join(root, "usr/lib/modules/*/kernel"))
	}
	if len(found) != 1 {
		return "", fmt.Errorf("%d kernels in %s", len(found), root)
	}
	return filepath.Dir(found[0]), nil
}

// makeImage builds the part of the initramfs that the packages determine, with the kernel below root.
func (l *lab) makeImage(root string) (err error) {
	top, err := moduleDir(root)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(filepath.Join(top, "vmlinuz"))
	if err != nil {
		data, err = os.ReadFile(filepath.Join(root, "boot", "vmlinuz-"+filepath.Base(top)))
	}
	if err != nil {
		return err
	} else if err := os.WriteFile(l.kernel, data, 0o644); err != nil {
		return err
	}
	f, err := os.Create(l.base + ".new")
	if err != nil {
		return err
	}
	defer f.Close()
	m := newImage(f)
	for _, d := range []string{"proc", "sys", "dev", "etc", "root", "lib64"} {
		m.dir(d)
	}
	m.file("etc/passwd", 0o644, []byte("root:x:0:0:root:/:/bin/sh\n"))
	m.file("etc/group", 0o644, []byte("root:x:0:\n"))
	for _, p := range programs {
		if err := l.addProgram(m, p); err != nil {
			return err
		}
	}
	if err := l.addModules(m, top); err != nil {
		return err
	}
	if err := errors.Join(m.close(), f.Sync()); err != nil {
		return err
	}
	return os.Rename(l.base+".new", l.base)
}

// find is the path of a file in the lab, or on the host.
func (l *lab) find(name string, dirs ...string) (string, error) {
	for _, root := range []string{l.root(), "/"} {
		for _, d := range dirs {
			p := filepath.Join(root, d, name)
			if st, err := os.Stat(p); err == nil && st.Mode().IsRegular() {
				return p, nil
			}
		}
	}
	return "", fmt.Errorf("%s is in none of the packages and not on this machine", name)
}

var libDirs = []string{"usr/lib/x86_64-linux-gnu", "lib/x86_64-linux-gnu", "usr/lib/x86_64-linux-gnu/ceph", "lib64", "usr/lib", "lib", "usr/lib/x86_64-linux-gnu/systemd"}

// addProgram adds a program and the libraries that it is linked to.
func (l *lab) addProgram(m *image, name string) error {
	dirs, to := []string{"usr/bin", "bin", "usr/sbin", "sbin"}, "bin/"+name
	if strings.Contains(name, "/") {
		dirs, to = []string{"", "usr"}, name
	}
	path, err := l.find(name, dirs...)
	if err != nil {
		return err
	}
	m.copyFile(to, path)
	todo := []string{path}
	seen := map[string]bool{}
	for len(todo) > 0 {
		e, err := elf.Open(todo[0])
		if err != nil {
			return fmt.Errorf("%s: %w", todo[0], err)
		}
		libs, err := e.ImportedLibraries()
		e.Close()
		if err != nil {
			return fmt.Errorf("%s: %w", todo[0], err)
		}
		todo = todo[1:]
		for _, lib := range libs {
			if seen[lib] {
				continue
			}
			seen[lib] = true
			p, err := l.find(lib, libDirs...)
			if err != nil {
				return fmt.Errorf("library of %s: %w", name, err)
			}
			where := "lib/x86_64-linux-gnu/"
			if strings.HasPrefix(lib, "ld-linux") {
				where = "lib64/"
			}
			m.copyFile(where+lib, p)
			todo = append(todo, p)
		}
	}
	if len(seen) > 0 { // the loader is named by the program, not by a library
		p, err := l.find("ld-linux-x86-64.so.2", libDirs...)
		if err != nil {
			return err
		}
		m.copyFile("lib64/ld-linux-x86-64.so.2", p)
	}
	return nil
}

// addModules adds drivers and what they depend on, and the list by which modprobe finds them.
func (l *lab) addModules(m *image, top string) error {
	files := map[string]string{}
	version := filepath.Base(top)
	err := filepath.WalkDir(top, func(path string, _ os.DirEntry, err error) error {
		if name, _, ok := strings.Cut(filepath.Base(path), ".ko"); ok {
			files[strings.ReplaceAll(name, "-", "_")] = path
		}
		return err
	})
	if err != nil {
		return err
	}
	needs := map[string][]string{}
	var add func(name string) error
	add = func(name string) error {
		name = strings.ReplaceAll(name, "-", "_")
		path, ok := files[name]
		if _, done := needs[name]; done || !ok { // or built in
			return nil
		}
		data, err := l.readModule(path)
		if err != nil {
			return err
		}
		m.file("lib/modules/"+version+"/"+name+".ko", 0o644, data)
		deps, err := moduleDeps(data)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		needs[name] = nil
		for _, d := range deps {
			if err := add(d); err != nil {
				return err
			}
			d = strings.ReplaceAll(d, "-", "_")
			if _, ok := files[d]; ok {
				needs[name] = append(append(needs[name], d), needs[d]...)
			}
		}
		return nil
	}
	for _, name := range modules {
		if err := add(name); err != nil {
			return err
		}
	}
	var list strings.Builder
	for name, deps := range needs {
		fmt.Fprintf(&list, "%s.ko:", name)
		for i, d := range deps { // modprobe begins at the end
			if !slices.Contains(deps[i+1:], d) {
				fmt.Fprintf(&list, " %s.ko", d)
			}
		}
		list.WriteByte('\n')
	}
	m.file("lib/modules/"+version+"/modules.dep", 0o644, []byte(list.String()))
	return nil
}

// readModule is the content of a module, which may be compressed.
func (l *lab) readModule(path string) ([]byte, error) {
	if strings.HasSuffix(path, ".xz") {
		busybox, err := l.find("busybox", "bin", "usr/bin")
		if err != nil {
			return nil, err
		}
		out, err := exec.Command(busybox, "xzcat", path).Output()
		if err != nil {
			return nil, fmt.Errorf("uncompress %s: %w", path, err)
		}
		return out, nil
	}
	return os.ReadFile(path)
}

// moduleDeps are the modules that must be there before.
func moduleDeps(data []byte) ([]string, error) {
	e, err := elf.NewFile(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	s := e.Section(".modinfo")
	if s == nil {
		return nil, errors.New("no section .modinfo")
	}
	info, err := s.Data()
	if err != nil {
		return nil, err
	}
	for field := range bytes.SplitSeq(info, []byte{0}) {
		if v, ok := strings.CutPrefix(string(field), "depends="); ok && v != "" {
			return strings.Split(v, ","), nil
		}
	}
	return nil, nil
}

// errBuild says that this project does not compile: no reason to skip anything.
var errBuild = errors.New("cannot build")

// addOwn makes the initramfs of this run: the base, and after it init and the programs
// of this project, linked statically.
func (l *lab) addOwn() error {
	ctx, cancel := context.WithTimeout(context.Background(), fetchLimit)
	defer cancel()
	bin := filepath.Join(tmp, "bin")
	// Without symbols, so that the image fits into the memory of the smallest machine.
	cmd := exec.CommandContext(ctx, "go", "build", "-tags=e2e", "-trimpath", "-ldflags=-s -w", "-o", bin+"/",
		"mars/cmd/marsd", "mars/cmd/marsadm", "mars/vmtest/guest")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %w: %s", errBuild, err, out)
	}
	return extendImage(l.base, l.initrd, func(m *image) error {
		m.has["bin"] = true // is in the base
		m.file("init", 0o755, initScript)
		for _, p := range []string{"marsd", "marsadm", "guest"} {
			m.copyFile("bin/"+p, filepath.Join(bin, p))
		}
		return nil
	})
}

// WithProgram adds a program that the other machines do not need.
func WithProgram(name string) VMOption {
	return withImage(func(l *lab, m *image) error { return l.addProgram(m, name) })
}

// withImage gives a machine an initramfs with more files.
func withImage(add func(*lab, *image) error) VMOption {
	return func(v *VM) {
		v.t.Helper()
		v.initrd = filepath.Join(v.dir, "initrd")
		if err := extendImage(v.lab.initrd, v.initrd, func(m *image) error { return add(v.lab, m) }); err != nil {
			v.t.Fatal(err)
		}
	}
}

// extendImage copies the initramfs base to path, with the files of add.
func extendImage(base, path string, add func(*image) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	rest, err := os.Open(base)
	if err != nil {
		return err
	}
	defer rest.Close()
	if _, err := io.Copy(f, rest); err != nil {
		return err
	}
	m := newImage(f)
	return errors.Join(add(m), m.close())
}
