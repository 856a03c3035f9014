package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"mars/cluster/daemon/services"
	"mars/cluster/model/drill"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/format/volume"
	"mars/internal/sys/sandbox"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// readOnlyChecks has, for each file system, the command that checks it without a repair.
var readOnlyChecks = map[string][]string{
	conf.Ext4:  {"e2fsck", "-f", "-n"},
	conf.XFS:   {"xfs_repair", "-n"},
	conf.Btrfs: {"btrfs", "check", "--readonly"},
}

// replayPoint is where a drill mounts a file system to replay its journal. /run is private in the sandbox.
const replayPoint = "/run/replay"

// Drill checks that the node could start a service, and tests the file systems and the application on a snapshot.
func (h *host) Drill(ctx context.Context, r symlinktree.Resource, t drill.Trial) error {
	output, err := createOutputFile(t.Output)
	if err != nil {
		return err
	}
	defer output.Close()
	d := &drillJob{machine: h.newMachine(r), trial: t, output: output}
	if err = d.run(ctx); err != nil {
		fmt.Fprintln(output, "The drill has not passed:", err)
	}
	return err
}

// btrfsDrillWait is how long a start waits for a drill, which yields within a second.
const btrfsDrillWait = 10 * time.Second

// noteBtrfs lets a start of the service wait for this drill until end is called. A snapshot has the UUID of its volume,
// and btrfs has no option like nouuid.
func (d *drillJob) noteBtrfs() (end func()) {
	if !slices.Contains(slices.Collect(maps.Values(d.types)), conf.Btrfs) {
		return func() {}
	}
	ended := make(chan struct{})
	d.btrfsDrills.Store(d.res, ended)
	return func() {
		d.btrfsDrills.Delete(d.res)
		close(ended)
	}
}

func (m *machine) awaitBtrfsDrill() {
	if ended, runs := m.btrfsDrills.Load(m.res); runs {
		wait.AtMost(btrfsDrillWait, ended.(chan struct{}))
	}
}

// drillJob is one drill. It has a machine of its own, so it shares no state with the steps of the service.
type drillJob struct {
	*machine
	trial  drill.Trial
	output io.Writer

	steps    []sandbox.Step
	failures []string // what the failure of each step means
}

func (d *drillJob) run(ctx context.Context) error {
	if err := d.checkNode(ctx); err != nil {
		return err
	}
	for _, v := range d.trial.Service.Volumes {
		if err := d.addFilesystemCheck(ctx, v); err != nil {
			return err
		}
	}
	if err := d.addProgram(); err != nil {
		return err
	}
	defer d.noteBtrfs()()
	err := sandbox.Run(ctx, d.job(), d.output)
	var failed *sandbox.StepError
	switch {
	case !errors.As(err, &failed):
		return err
	case failed.ExitCode < 0:
		return errors.New(d.failures[failed.Step])
	}
	return fmt.Errorf("%s (exit code %d)", d.failures[failed.Step], failed.ExitCode)
}

// checkNode looks for the obstacles that would prevent the start after a failover. They include the allowance.
func (d *drillJob) checkNode(ctx context.Context) error {
	spec := d.trial.Service
	if err := asError(spec.Obstacles(d.Allowed)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(d.trial.Devices)) {
		if d.trial.Devices[name] == "" {
			return fmt.Errorf("the snapshot of %s has no block device; the node needs an NBD or ublk driver, or nbdfuse", d.nameOf(name))
		}
	}
	if spec.IsZero() {
		return nil
	}
	d.units.expire()
	v, err := d.view(ctx, spec)
	if err != nil {
		fmt.Fprintln(d.output, err)
		return errors.New("marsd cannot read the state of the units and mounts")
	}
	return asError(d.obstacles(ctx, services.Target{Wish: spec, Devices: d.trial.Devices}, v))
}

func (d *drillJob) nameOf(name string) string { return volume.DeviceName(d.res, name) }

// deviceOf returns the path at which the sandbox has the snapshot of a volume. It is the usual one of that volume.
func (d *drillJob) deviceOf(name string) string { return "/dev/mars/" + d.nameOf(name) }

func (d *drillJob) add(step sandbox.Step, failure string, args ...any) {
	d.steps = append(d.steps, step)
	d.failures = append(d.failures, fmt.Sprintf(failure, args...))
}

// addFilesystemCheck mounts a volume before its check. A check that skips the journal reports errors in each file system
// that was in use.
func (d *drillJob) addFilesystemCheck(ctx context.Context, v service.Volume) error {
	name := d.nameOf(v.Name)
	found, err := signatures(ctx, d.trial.Devices[v.Name])
	if err != nil {
		fmt.Fprintln(d.output, err)
		return fmt.Errorf("the snapshot of %s cannot be read", name)
	}
	isFound := func(filesystem string) bool { return slices.Contains(strings.Split(found, ", "), filesystem) }
	types := strings.Split(cmp.Or(v.Filesystem, usualTypes), ",")
	i := slices.IndexFunc(types, func(t string) bool {
		return isFound(t) || (t == conf.Ext4 && (isFound("ext2") || isFound("ext3")))
	})
	if i < 0 {
		return fmt.Errorf("the replica of %s has no superblock of %s", name, strings.Join(types, " or "))
	}
	d.types[v.Name] = types[i]
	check := readOnlyChecks[types[i]]
	program, err := exec.LookPath(check[0])
	if err != nil {
		return fmt.Errorf("the program %s is not installed", check[0])
	}
	d.addMount(v, replayPoint)
	d.add(sandbox.Step{Unmount: replayPoint}, "the file system of %s cannot be unmounted", name)
	d.add(sandbox.Step{Program: slices.Concat([]string{program}, check[1:], []string{d.deviceOf(v.Name)})},
		"the file system of %s has failed its check by %s", name, check[0])
	return nil
}

func (d *drillJob) addMount(v service.Volume, point string) {
	mount := sandbox.Mount{Device: d.deviceOf(v.Name), Point: point, Type: d.types[v.Name], Options: d.mountOptions(v)}
	if mount.Type == conf.Ext4 {
		mount.Options += ",errors=remount-ro" // the superblock can ask for a panic of the kernel
	}
	d.add(sandbox.Step{Mount: &mount}, "the file system of %s cannot be mounted", d.nameOf(v.Name))
}

// addProgram runs the drill program with the volumes at their usual paths.
func (d *drillJob) addProgram() error {
	name := d.trial.Check
	if name == "" {
		return nil
	}
	program, err := findProgram(programDirs(conf.DrillDir), name)
	if err != nil {
		return err
	}
	for _, v := range mounted(d.trial.Service.Volumes) {
		d.addMount(v, v.Path)
	}
	d.add(sandbox.Step{Program: []string{program}}, "the drill program %s has failed", name)
	return nil
}

func (d *drillJob) job() sandbox.Job {
	job := sandbox.Job{Hide: []string{d.Root}, Devices: map[string]string{}, Env: d.programEnv(d.trial.Service), Steps: d.steps}
	if d.Storage != nil {
		job.Hide = append(job.Hide, d.Storage()...)
	}
	job.Env = append(job.Env, "MARS_UNITS="+strings.Join(d.trial.Service.Units, " "))
	var further []string
	for _, name := range slices.Sorted(maps.Keys(d.trial.Devices)) {
		job.Devices[d.deviceOf(name)] = d.trial.Devices[name]
		variable := "MARS_DEVICE"
		if name != volume.First {
			further = append(further, name)
			variable += "_" + volume.VariableName(name)
		}
		job.Env = append(job.Env, variable+"="+d.deviceOf(name))
	}
	job.Env = append(job.Env, "MARS_VOLUMES="+strings.Join(further, " "))
	return job
}
