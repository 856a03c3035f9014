//go:build e2e

package vmtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
	"mars/vmtest/agent"
)

const (
	// stepLimit is the time that a command in the guest may take if nothing else is said.
	stepLimit = 3 * time.Minute
	tailLines = 40
)

// VM is a virtual machine. Its disks outlive it: Boot, PowerCut, Boot.
type VM struct {
	t       testing.TB
	lab     *lab
	name    string
	dir     string
	initrd  string
	memory  int // MiB
	id      int // on the cable, 0: none
	cable   *Cable
	options []string          // more of QEMU
	cmdline string            // more options of the kernel
	disks   []string          // names
	drive   map[string]string // more options of QEMU for some of them
	device  map[string]string

	agent *agent.Client
	qemu  *exec.Cmd
	gone  chan struct{} // closed when QEMU has ended
	ended atomic.Bool   // by us
	boots int
}

// Cable joins two machines, which have the ids 1 and 2 and the addresses 10.77.0.ID.
type Cable struct{ dir string }

// VMOption changes a machine before it boots.
type VMOption func(*VM)

// leastMemory returns the MiB with which the machine boots. The kernel unpacks the image of the lab into a file system
// that gets half of the memory beside that image.
func (v *VM) leastMemory() int {
	const kernel = 128
	st, err := os.Stat(v.lab.initrd)
	if err != nil {
		return 0 // QEMU reports that
	}
	return 3*int(st.Size()>>20) + kernel
}

// WithMemory sets the size of the memory in MiB instead of 768.
func WithMemory(mib int) VMOption { return func(v *VM) { v.memory = mib } }

// WithFile adds a disk with the content of a file, which is large for the line of the agent.
func WithFile(disk, path string) VMOption {
	return func(v *VM) {
		v.t.Helper()
		data, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(v.image(disk), append(data, make([]byte, 512-len(data)%512)...), 0o600)
		}
		if err != nil {
			v.t.Fatal(err)
		}
		v.disks = append(v.disks, disk)
	}
}

// WithCable connects the machine to a cable.
func WithCable(c *Cable, id int) VMOption { return func(v *VM) { v.cable, v.id = c, id } }

// WithDisk adds an empty disk like VM.Disk. drive and device are more options of QEMU, as ",OPTION=VALUE".
func WithDisk(name string, size int64, drive, device string) VMOption {
	return func(v *VM) {
		v.Disk(name, size)
		v.drive[name], v.device[name] = drive, device
	}
}

// NewCable makes a cable.
func NewCable(t testing.TB) *Cable {
	t.Helper()
	dir, err := os.MkdirTemp(tmp, "c")
	if err != nil {
		t.Fatal(err)
	}
	return &Cable{dir}
}

// NewVM makes a machine that is switched off.
func NewVM(t testing.TB, name string, opts ...VMOption) *VM {
	t.Helper()
	return newVM(t, needLab(t), name, opts...)
}

func newVM(t testing.TB, l *lab, name string, opts ...VMOption) *VM {
	t.Helper()
	dir, err := os.MkdirTemp(tmp, "v")
	if err != nil {
		t.Fatal(err)
	}
	v := &VM{t: t, lab: l, name: name, dir: dir, initrd: l.initrd, memory: 768, drive: map[string]string{}, device: map[string]string{}}
	for _, o := range opts {
		o(v)
	}
	t.Cleanup(v.close)
	return v
}

// Disk adds an empty disk, /dev/disk/NAME in the guest.
func (v *VM) Disk(name string, size int64) {
	v.t.Helper()
	f, err := os.Create(v.image(name))
	if err == nil {
		err = errors.Join(f.Truncate(size), f.Close())
	}
	if err != nil {
		v.t.Fatal(err)
	}
	v.disks = append(v.disks, name)
}

func (v *VM) image(disk string) string { return filepath.Join(v.dir, disk+".raw") }

// hello finds out whether a machine boots here at all.
func hello(t testing.TB, l *lab) error {
	dir, err := os.MkdirTemp(tmp, "h")
	if err != nil {
		return err
	}
	v := &VM{t: t, lab: l, name: "hello", dir: dir, initrd: l.initrd, memory: 512}
	begin := time.Now()
	defer v.kill()
	if err := v.boot(); err != nil {
		return fmt.Errorf("%w\n%s", err, v.tail())
	}
	t.Logf("hello: a machine boots in %.1f s", time.Since(begin).Seconds())
	return nil
}

// Boot switches the machine on and waits for its agent.
func (v *VM) Boot() {
	v.t.Helper()
	if err := v.boot(); err != nil {
		v.t.Fatalf("%s does not boot: %v\n%s", v.name, err, v.tail())
	}
}

func (v *VM) boot() error {
	sock := filepath.Join(v.dir, "agent")
	os.Remove(sock)
	l, err := net.Listen("unix", sock)
	if err != nil {
		return err
	}
	defer l.Close()
	ctx, cancel := context.WithTimeout(context.Background(), helloLimit)
	defer cancel()
	v.boots++
	v.qemu = exec.Command(v.find("qemu-system-x86_64"), v.arguments(sock)...)
	v.qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setsid: mode("speed")} // see setNice
	if strings.HasPrefix(v.qemu.Path, v.lab.root()) {
		var dirs []string
		for _, d := range libDirs[:2] {
			dirs = append(dirs, filepath.Join(v.lab.root(), d))
		}
		v.qemu.Env = append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(dirs, ":"))
	}
	errs, err := os.Create(filepath.Join(v.dir, "qemu.err"))
	if err != nil {
		return err
	}
	defer errs.Close()
	v.qemu.Stderr = errs
	if err := startPinned(v.qemu); err != nil {
		return err
	}
	v.gone = make(chan struct{})
	v.ended.Store(false)
	go func(cmd *exec.Cmd, gone chan struct{}) {
		_ = cmd.Wait() // how it ends says nothing: ended does
		l.Close()
		close(gone)
	}(v.qemu, v.gone)
	if d, ok := ctx.Deadline(); ok {
		_ = l.(*net.UnixListener).SetDeadline(d)
	}
	nc, err := l.Accept()
	if err == nil {
		v.agent = agent.NewClient(nc)
		err = v.agent.Ready(ctx)
	}
	if err != nil {
		said, _ := os.ReadFile(errs.Name())
		return fmt.Errorf("no hello within %v: %w: %.500s", helloLimit, err, said)
	}
	return nil
}

// startPinned starts a command with Pdeathsig from a thread that lives as long as the process.
func startPinned(cmd *exec.Cmd) error {
	done := make(chan error)
	starters <- func() { done <- cmd.Start() }
	return <-done
}

var starters = func() chan func() {
	c := make(chan func())
	go func() {
		runtime.LockOSThread()
		for f := range c {
			f()
		}
	}()
	return c
}()

func (v *VM) find(program string) string {
	if p, err := v.lab.find(program, "usr/bin", "bin"); err == nil {
		return p
	}
	return program
}

func (v *VM) console() string { return filepath.Join(v.dir, fmt.Sprintf("console.%d", v.boots)) }

// processor returns the model that QEMU emulates. It executes the instructions for AES and CRC-32C of newer models
// much more slowly than the plain code that programs use without them.
func processor() string { return cmp.Or(os.Getenv("VMTEST_CPU"), "qemu64") }

// arguments returns those of QEMU. With norandmaps it need not translate a program again each time that it starts.
func (v *VM) arguments(sock string) []string {
	args := []string{"-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-monitor", "none"}
	for _, d := range []string{"qemu", "seabios", "ipxe/qemu"} {
		args = append(args, "-L", filepath.Join(v.lab.root(), "usr/share", d), "-L", filepath.Join("/usr/share", d))
	}
	args = append(args, "-M", "pc", "-cpu", processor(), "-m", fmt.Sprint(max(v.memory, v.leastMemory())+kernelMemory()), "-smp", cmp.Or(os.Getenv("VMTEST_CORES"), "1"), "-accel", "tcg",
		"-kernel", v.lab.kernel, "-initrd", v.initrd,
		"-append", fmt.Sprintf("console=ttyS0 quiet norandmaps no_timer_check panic=-1 oops=panic vm_name=%s vm_id=%d %s", v.name, v.id, v.cmdline),
		"-serial", "file:"+v.console(),
		"-device", "virtio-rng-pci", "-device", "virtio-serial-pci",
		"-chardev", "socket,id=agent,path="+sock, "-device", "virtserialport,chardev=agent,name=mars.agent")
	args = append(args, v.options...)
	for _, d := range v.disks {
		args = append(args, "-drive", "if=none,id="+d+",format=raw,cache=writeback,discard=unmap,file="+v.image(d)+v.drive[d],
			"-device", "virtio-blk-pci,drive="+d+",serial="+d+v.device[d])
	}
	if v.cable != nil {
		mine, other := filepath.Join(v.cable.dir, fmt.Sprint(v.id)), filepath.Join(v.cable.dir, fmt.Sprint(3-v.id))
		os.Remove(mine)
		args = append(args, "-netdev", "dgram,id=cable,local.type=unix,local.path="+mine+",remote.type=unix,remote.path="+other,
			"-device", fmt.Sprintf("virtio-net-pci,netdev=cable,romfile=,mac=52:54:00:77:00:%02x", v.id))
	}
	return args
}

// kill ends QEMU, whatever it does.
func (v *VM) kill() {
	if v.gone == nil {
		return
	}
	v.ended.Store(true)
	_ = v.qemu.Process.Kill() // may have ended
	<-v.gone
	v.gone = nil
}

// PowerCut ends the machine at once. What has not reached the disks is lost.
func (v *VM) PowerCut() {
	v.t.Helper()
	if v.died() {
		v.t.Fatalf("%s had ended before the power was cut\n%s", v.name, v.tail())
	}
	v.kill()
	v.judge()
}

// PowerOff ends the machine in an orderly way, as far as the kernel is concerned: daemons and mounts are the caller's.
func (v *VM) PowerOff() {
	v.t.Helper()
	v.endBy("/bin/busybox", "sh", "-c", "sync; poweroff -f")
}

func (v *VM) endBy(args ...string) {
	v.t.Helper()
	v.ended.Store(true)
	v.agent.Start(agent.Request{Op: agent.OpRun, Args: args}, nil)
	select {
	case <-v.gone:
	case <-time.After(testutil.Extended(stepLimit)):
		v.t.Fatalf("%s does not power off\n%s", v.name, v.tail())
	}
	v.gone = nil
	v.judge()
}

func (v *VM) died() bool {
	select {
	case <-v.gone:
		return true
	default:
		return false
	}
}

var trouble = regexp.MustCompile(`(?m)^.*(Kernel panic|\bOops\b|\bBUG:|general protection|blocked for more than|soft lockup|detected stall).*$`)

// judge looks at what the kernel has said.
func (v *VM) judge() {
	v.t.Helper()
	said, err := os.ReadFile(v.console())
	if err != nil {
		v.t.Error(err)
	}
	if line := trouble.Find(said); line != nil {
		v.t.Errorf("kernel of %s: %s\n%s", v.name, line, v.tail())
	}
}

// tail is the end of the console.
func (v *VM) tail() string {
	said, _ := os.ReadFile(v.console())
	lines := strings.Split(strings.TrimSpace(strings.ReplaceAll(string(said), "\r", "")), "\n")
	return fmt.Sprintf("console of %s, boot %d:\n  %s", v.name, v.boots, strings.Join(lines[max(0, len(lines)-tailLines):], "\n  "))
}

// evidenceScript prints the last messages of the kernel, and the stack of each process that waits for a device.
const evidenceScript = `dmesg | tail -n 40
for status in $(grep -l '^State:.D' /proc/[0-9]*/status); do cat ${status%/*}/comm ${status%/*}/stack; done`

func (v *VM) close() {
	if v.gone == nil {
		return
	}
	switch {
	case v.died() && !v.ended.Load():
		v.t.Errorf("%s has ended without being told to\n%s", v.name, v.tail())
	case v.t.Failed():
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		r, _ := v.agent.Do(ctx, agent.Request{Op: agent.OpRun, Args: []string{"/bin/busybox", "sh", "-c", evidenceScript}})
		cancel()
		v.t.Logf("kernel messages and waiting processes of %s:\n%s%s", v.name, r.Stdout, v.tail())
	}
	v.kill()
	v.judge()
}

// Proc is a command in the guest.
type Proc struct {
	v    *VM
	what string
	call *agent.Call
}

// Start starts a command. lines, if not nil, gets each line of its stdout.
func (v *VM) Start(lines func(string), args ...string) *Proc {
	return &Proc{v, strings.Join(args, " "), v.agent.Start(agent.Request{Op: agent.OpRun, Args: args}, lines)}
}

// Wait waits for its end. A machine that ends or hangs ends the test.
func (p *Proc) Wait(limit time.Duration) agent.Result {
	p.v.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(limit))
	defer cancel()
	r, err := p.call.Wait(ctx)
	if err != nil {
		p.v.t.Fatalf("%s: %.200s (limit %v): %v\n%s%s", p.v.name, p.what, limit, err, r.Stderr, p.v.tail())
	}
	return r
}

// Signal sends it a signal.
func (p *Proc) Signal(sig syscall.Signal) {
	p.v.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	if err := p.call.Signal(ctx, sig); err != nil {
		p.v.t.Fatalf("%s: %s: %v", p.v.name, p.what, err)
	}
}

// Running tells whether it has not ended.
func (p *Proc) Running() bool {
	select {
	case <-p.call.Done():
		return false
	default:
		return true
	}
}

// Output is what it has written so far.
func (p *Proc) Output() agent.Result { return p.call.Output() }

// Try runs a command and returns what it has left.
func (v *VM) Try(limit time.Duration, args ...string) agent.Result {
	v.t.Helper()
	return v.Start(nil, args...).Wait(limit)
}

// Run runs a command that must succeed and returns its stdout.
func (v *VM) Run(args ...string) string {
	v.t.Helper()
	return v.RunFor(stepLimit, args...)
}

// RunFor is Run with a limit.
func (v *VM) RunFor(limit time.Duration, args ...string) string {
	v.t.Helper()
	r := v.Try(limit, args...)
	if r.Code != 0 {
		v.t.Fatalf("%s: %.200q: exit code %d\n%s%s", v.name, args, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// Sh runs a script of bash that must succeed. It stops at the first command that fails.
func (v *VM) Sh(script string) string {
	v.t.Helper()
	return v.Run("/bin/bash", "-euc", script)
}

// Write puts a file into the guest.
func (v *VM) Write(path string, data []byte, mode os.FileMode) {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	if _, err := v.agent.Do(ctx, agent.Request{Op: agent.OpWrite, Path: path, Data: data, Mode: uint32(mode)}); err != nil {
		v.t.Fatalf("%s: write %s: %v", v.name, path, err)
	}
}

// Read is the content of a file of the guest.
func (v *VM) Read(path string) []byte {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	r, err := v.agent.Do(ctx, agent.Request{Op: agent.OpRead, Path: path})
	if err != nil {
		v.t.Fatalf("%s: read %s: %v", v.name, path, err)
	}
	return []byte(r.Stdout)
}

// Exists tells whether a path is there.
func (v *VM) Exists(path string) bool {
	v.t.Helper()
	return v.Try(stepLimit, "/bin/busybox", "test", "-e", path).Code == 0
}

// WaitFor waits until cond holds.
func (v *VM) WaitFor(limit time.Duration, what string, cond func() bool) {
	v.t.Helper()
	testutil.WaitFor(v.t, limit, v.name+": "+what, cond)
}

// kernelErrors are lines of the kernel's log that speak of failed I/O.
func (v *VM) kernelErrors() []string {
	v.t.Helper()
	var list []string
	for line := range strings.Lines(v.Run("/bin/busybox", "dmesg")) {
		if ioError.MatchString(line) {
			list = append(list, strings.TrimSpace(line))
		}
	}
	return slices.Compact(list)
}

var ioError = regexp.MustCompile(`(?i)I/O error|EXT4-fs (error|warning)|XFS.*(error|shut|corrupt)|Buffer I/O|aborting journal|remounting`)

// countInstructions gives a machine a clock that counts one nanosecond for each instruction. With the clock of the
// host, periodic work takes a much larger share of the slow processor than of a real one.
func countInstructions(v *VM) { v.options = []string{"-icount", "shift=0"} }
