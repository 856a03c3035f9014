package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/systemd"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

func systemdVerbs() []verb {
	return []verb{setVerb(setting.SystemdUnit, setSystemdUnit, verb{
		help: "set the systemd units that follow the primary; DEFAULT uses those that the templates name",
		about: "DEFAULT stands for the first template with a line \"# DEFAULT_START\" (\"# DEFAULT_STOP\"); STOP is " +
			"START if left out or empty; \"\" alone removes both. Generated files that are no longer needed are " +
			"removed, and stopped unless marked KEEP_RUNNING. Templates are in systemd-templates below the " +
			"directories of MARS_PATH.",
		example:  "marsadm set-systemd-unit r0 DEFAULT",
		complete: templateUnits,
	}), getVerb(setting.SystemdUnit.Row, verb{
		help:        "print the start unit and the stop unit",
		about:       "Prints START STOP, or nothing if the resource has no units.",
		example:     "marsadm get-systemd-unit r0",
		anyResource: true, each: getSystemdUnit,
	}), setVerb(setting.SystemdWant, setSystemdWant, verb{
		help: "set the host on which the services should run",
		about: "The value (none) stops the services, and the name of the primary starts them again. The command " +
			"waits until the device is closed or open.",
		example:  "marsadm set-systemd-want r0 '(none)'",
		complete: orNone(hostNames),
	}), getVerb(setting.SystemdWant.Row, verb{
		help:        "print the host on which the services should run",
		example:     "marsadm get-systemd-want r0",
		anyResource: true,
	}), {
		name: "systemd-trigger", args: "[RES]",
		help:    "regenerate the units, and let systemd check the state",
		about:   "Run it after you have changed templates.",
		example: "marsadm systemd-trigger all",
		res:     optRes, anyResource: true, each: systemdTrigger,
	}, {
		name: "systemd-trigger-extern", args: "RES",
		help: "start or stop the services here, as the state demands (called by units)",
		about: "Starts the start unit if the services are wanted here, this host is primary and the device is there; " +
			"else stops the stop unit.",
		example: "marsadm systemd-trigger-extern r0",
		hidden:  true, res: optRes, anyResource: true, each: systemdExtern,
	}}
}

// engine returns the unit generator with the settings of the environment.
func (j *job) engine() *systemd.Engine {
	get := func(name, def string) string {
		if v := j.env.Getenv(name); v != "" {
			return v
		}
		return def
	}
	dirs := lists.Map(searchPath(j.env), func(d string) string {
		return filepath.Join(d, get("SYSTEMD_SUBDIR", "systemd-templates"))
	})
	cfg := systemd.Config{
		TemplateDirs: dirs,
		UnitDir:      get("SYSTEMD_TARGET_DIR", ""),
		ScriptDir:    filepath.Join(etcDir(j.env), get("SYSTEMD_SCRIPTS_SUBDIR", "systemd-generated-scripts")),
		Systemctl:    get("SYSTEMCTL", ""),
		Escape:       get("SYSTEMD_ESCAPE", ""),
		Incape:       get("SYSTEMD_INCAPE", ""),
		Dependencies: strings.Fields(j.env.Getenv("SYSTEMD_DEPENDENCIES")),
		Eval:         j.evalTemplate,
		Retry:        25 * j.env.Poll, // with 5 tries 7.5 seconds in all
	}
	return systemd.New(cfg)
}

// systemdOn reports whether marsadm manages systemd services on this machine.
func (j *job) systemdOn() bool {
	return j.opt.systemd != 0 && j.env.Getenv("SYSTEMD_RECURSIVE_CALL") == "" && j.engine().Available()
}

// templateVars returns the variables for templates.
func (j *job) templateVars() systemd.Vars {
	c := j.context(string(j.Res))
	value := func(m string) string { v, _ := c.Eval(m); return v }
	start := schema.StartUnit.Of(j.Res).Get(j.Tree)
	stop := schema.StopUnit.Of(j.Res).Get(j.Tree)
	disk := schema.Disk.Of(j.Res, j.Host).Get(j.Tree)
	socket, published := schema.Socket.Of(j.Res, j.Host).Lookup(j.Tree)
	if !published {
		socket = filepath.Join("/run/mars", string(j.Res)+".sock")
	}
	vars := systemd.Vars{
		"res": string(j.Res), "resdir": filepath.Join(j.Tree.Root(), j.Res.Dir()), "mars": j.Tree.Root(), "host": j.Host, "node": j.Node,
		"cmd": j.Command, "dev": value("get-device"), "disk": disk, "start_unit": start, "stop_unit": stop,
		"socket": socket, "marsadm": marsadmPath(),
	}
	addVolumeVars(vars, c.Volumes(j.Host))
	return vars
}

// addVolumeVars adds the lists of volumes and devices, and dev.NAME, disk.NAME and socket.NAME of each further volume.
func addVolumeVars(vars systemd.Vars, list []status.VolumeReport) {
	names, devices := []string{}, []string{vars["dev"]}
	for _, v := range list[min(1, len(list)):] {
		socket := filepath.Join(filepath.Dir(vars["socket"]), v.DeviceName+".sock")
		if v.Socket != nil {
			socket = *v.Socket
		}
		vars["dev."+v.Name] = v.Device
		vars["disk."+v.Name] = v.Disk
		vars["socket."+v.Name] = socket
		names, devices = append(names, v.Name), append(devices, v.Device)
	}
	vars["volumes"], vars["devs"] = strings.Join(names, " "), strings.Join(devices, " ")
}

// marsadmPath returns the path of this program, for units that call it.
func marsadmPath() string {
	if p, err := os.Executable(); err == nil {
		return p
	}
	return "marsadm"
}

// unitNames returns the units that the words of set-systemd-unit mean. Two empty words remove the units. A stop unit needs a start unit.
func (j *job) unitNames(units setting.Units) (start, stop string, err error) {
	words := [2]string{units.Start, units.Stop}
	if words[0] == "" && words[1] != "" {
		return "", "", refusal.New(
			fmt.Sprintf("marsadm set-systemd-unit %s START %s, or marsadm set-systemd-unit %s \"\" to take both away",
				j.Res, input.ShellWord(words[1]), j.Res),
			"a stop unit (%s) without a start unit would never be used", words[1])
	}
	e, vars := j.engine(), j.templateVars()
	var names [2]string
	for i, phase := range []string{"START", "STOP"} {
		if words[i] == "" {
			continue
		}
		name, err := e.Resolve(words[i], phase, vars)
		if err == nil {
			err = symlinktree.ValidNewValue(name)
		}
		if err != nil {
			return "", "", refusal.New(`name a unit, or DEFAULT for the one that a template has; "" takes them away`,
				"%s unit %q: %v", strings.ToLower(phase), words[i], err)
		}
		names[i] = name
	}
	return names[0], names[1], nil
}

func setSystemdUnit(ctx context.Context, j *job, units setting.Units) error {
	start, stop, err := j.unitNames(units)
	if err != nil {
		return err
	}
	keys := service.Wanted(j.Tree, j.Res)
	keysYield := keys.HasOnlyVolumes() && service.IsDormant(j.Tree, j.Res)
	if start != "" && keys.Exists() && !keysYield {
		return refusal.InUse.New("use set-units, or first unset the keys filesystem, mount, units and address",
			"it has a service without templates")
	}
	if start == "" {
		var batch []change.Op
		for _, p := range []string{schema.StartUnit.Of(j.Res).Path, schema.StopUnit.Of(j.Res).Path, schema.SystemdWant.Of(j.Res).Path} {
			if rules.Has(j.Tree, p) {
				batch = append(batch, change.Delete(p))
			}
		}
		if err := j.Apply(batch); err != nil {
			return err
		}
		j.removeUnits(ctx)
		return nil
	}
	if err := j.engine().Check([]string{start, stop}, j.templateVars()); err != nil {
		return refusal.New("correct the template; nothing has changed", "%v", err)
	}
	want := cmp.Or(schema.Primary.Of(j.Res).Get(j.Tree), symlinktree.NoHost)
	batch, err := j.allowUnits(start, stop)
	if err != nil {
		return err
	}
	batch = append(batch, change.Set(schema.StartUnit.Of(j.Res).To(start)))
	if stop != "" {
		batch = append(batch, change.Set(schema.StopUnit.Of(j.Res).To(stop)))
	} else if schema.StopUnit.Of(j.Res).Exists(j.Tree) {
		batch = append(batch, change.Delete(schema.StopUnit.Of(j.Res).Path))
	}
	if err := j.Apply(append(batch, change.Set(schema.SystemdWant.Of(j.Res).To(want)))); err != nil ||
		j.Host != j.Node || !j.systemdOn() || j.DryRun {
		return err
	}
	unlock, err := j.lockServices(ctx)
	if err != nil {
		return err
	}
	replaced, err := j.generate(ctx)
	unlock()
	if err != nil {
		return err
	}
	if !replaced {
		// marsd may have written this file before there was a unit that watches it.
		return j.touchTrigger()
	}
	return j.updateServices(ctx) // starts the services under their new names
}

func getSystemdUnit(_ context.Context, j *job) error {
	if start, stop := rules.Units(j.Tree, j.Res); start != "" {
		j.print("%s %s\n", start, stop)
	}
	return nil
}

// checkWant refuses to run the services on a host that is not the designated primary, unless forced. It is pure.
func checkWant(t symlinktree.Reader, r symlinktree.Resource, want string, force bool) error {
	if start, _ := rules.Units(t, r); start == "" {
		return refusal.New(fmt.Sprintf("marsadm set-systemd-unit %s START [STOP]", r), "it has no units")
	}
	if want == symlinktree.NoHost {
		return nil
	}
	if !schema.Address.Of(want).Exists(t) {
		return refusal.NotFound.New("hosts of this cluster: "+rules.Words(status.Hosts(t)), "no host %s in the cluster", want)
	}
	if p := schema.Primary.Of(r).Get(t); p != want && !force {
		return refusal.New(fmt.Sprintf("marsadm primary %s on %s moves the services with the primary role", r, want),
			"designated primary is %s, not %s", rules.OrMissing(p), want)
	}
	return nil
}

func setSystemdWant(ctx context.Context, j *job, want string) error {
	if err := checkWant(j.Tree, j.Res, want, j.Force); err != nil {
		return err
	}
	if err := j.Apply([]change.Op{change.Set(schema.SystemdWant.Of(j.Res).To(want))}); err != nil {
		return err
	}
	if err := j.updateServices(ctx); err != nil {
		return err
	}
	if j.NoWait {
		return nil
	}
	s := j.Unless(schema.SystemdWant.Of(j.Res).Path, func(now string) bool { return now != want })
	if want == symlinktree.NoHost {
		links := lists.Map(status.Members(j.Tree, string(j.Res)), func(m string) control.LinkIs {
			return control.Reads(schema.OpenCount.Of(j.Res, m), 0)
		})
		return s.AwaitLinks(ctx, "the services have closed the device", links...)
	}
	return s.AwaitLinks(ctx, "the services have opened the device", control.Differs(schema.OpenCount.Of(j.Res, want), 0))
}

// generate writes the units of the resource and the unit that watches its state, and removes older ones. replaced is set if there were
// any.
func (j *job) generate(ctx context.Context) (replaced bool, err error) {
	start, stop := rules.Units(j.Tree, j.Res)
	e := j.engine()
	names := []string{start, stop}
	// The unit that watches systemd-trigger, if there is a template for it.
	if name, err := e.Resolve("WATCH", "START", j.templateVars()); err == nil {
		names = append(names, name)
	} else if !errors.Is(err, systemd.ErrNoTemplate) {
		return false, err
	}
	rep, err := e.Generate(ctx, names, j.templateVars())
	for _, n := range rep.Written {
		j.Detail("generated unit %s", n)
	}
	if err != nil {
		return false, err
	}
	made := slices.Concat(rep.Written, rep.Same)
	for _, name := range e.Generated(j.Tree.Root(), string(j.Res)) {
		if (name == start || name == stop) && !slices.Contains(made, name) { // removing the unit would stop the service
			return false, refusal.New("put the template back, or set MARS_PATH as it was; marsadm set-systemd-unit "+
				string(j.Res)+" \"\" takes the units away",
				"the template of %s is not found any more in %s", name, strings.Join(searchPath(j.env), ", "))
		}
	}
	removed, err := e.Remove(ctx, j.Tree.Root(), string(j.Res), made...)
	if len(removed) > 0 {
		j.Detail("removed units: %s", rules.Words(removed))
	}
	return len(removed) > 0, err
}

// serviceAction returns what to do with the services on host: start or stop a unit. verb is empty if they belong to this host and its
// device is missing: the device will appear, or marsd restarts and clients wait for it. marsd triggers systemd when the device is there.
// It is pure.
func serviceAction(t symlinktree.Reader, r symlinktree.Resource, host string) (verb, unit string) {
	start, stop := rules.Units(t, r)
	want := schema.SystemdWant.Of(r).Get(t)
	primary := schema.Primary.Of(r).Get(t)
	if want != host || primary != host || failover.Deposed(t, r, host) {
		return "stop", stop
	}
	if !schema.DeviceOn.Of(r, host).Get(t) {
		return "", start
	}
	return "start", start
}

// lockServices makes this process the only one that reads the state and controls the services. A command changes several links, and each
// change triggers systemd: the last process must read the last state.
func (j *job) lockServices(ctx context.Context) (unlock func(), err error) {
	return systemd.Lock(ctx, filepath.Join(j.Tree.Root(), j.Res.Dir()))
}

// updateServices starts or stops the services on this machine as the state requires, and publishes the exit code. Without systemd it does
// nothing.
func (j *job) updateServices(ctx context.Context) error {
	start, _ := rules.Units(j.Tree, j.Res)
	if start == "" || j.Host != j.Node || !j.systemdOn() {
		return nil
	}
	if j.DryRun {
		if verb, unit := serviceAction(j.Tree.Snapshot(), j.Res, j.Host); verb != "" {
			j.Plan("would %s unit '%s'", verb, unit)
		}
		return nil
	}
	unlock, err := j.lockServices(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := j.Tree.Rescan(j.Res.Dir(), schema.StatusDir.Of(j.Res, j.Host).Path); err != nil &&
		!errors.Is(err, symlinktree.ErrVanished) {
		return err
	}
	verb, unit := serviceAction(j.Tree.Snapshot(), j.Res, j.Host)
	if unit == "" {
		return nil // another command has removed the units
	}
	if verb == "start" && schema.Role.Of(j.Res, j.Host).Get(j.Tree).Active() && !j.DaemonExists() {
		verb = "" // the links are from before a crash, and a standby may have been promoted
	}
	var refused error
	if _, err = j.generate(ctx); err == nil && verb != "" {
		refused = j.checkAllowed(unit)
	}
	switch {
	case err != nil, refused != nil:
	case verb == "start":
		err = j.engine().Start(ctx, unit)
	case verb == "stop":
		err = j.engine().Stop(ctx, unit)
	}
	if verb == "" {
		return err
	}
	code := 0
	if exit, ok := errors.AsType[*systemd.ExitError](err); ok {
		code = exit.Code
	} else if err != nil || refused != nil {
		code = -1
	}
	report := j.Apply([]change.Op{change.Set(schema.UnitStatus.Of(j.Res, verb, j.Host).To(int64(code)))})
	if err != nil {
		err = refusal.New(fmt.Sprintf("systemctl status %s; journalctl -u %s; then marsadm systemd-trigger %s",
			input.ShellWord(unit), input.ShellWord(unit), j.Res), "%v", err)
	}
	return errors.Join(err, refused, report)
}

// systemdTrigger generates the units and touches the file that path units watch.
func systemdTrigger(ctx context.Context, j *job) error {
	if start, _ := rules.Units(j.Tree, j.Res); start == "" {
		j.Detail("%s has no units", j.Res)
		j.removeUnits(ctx)
		return nil
	}
	if !j.systemdOn() {
		j.Warn("systemd does not run here, or is switched off: nothing to do")
		return nil
	}
	if j.DryRun {
		j.Plan("would generate the units of %s and touch '%s'",
			j.Res, filepath.Join(j.Tree.Root(), schema.SystemdTrigger.Of(j.Res).Path))
		return nil
	}
	unlock, err := j.lockServices(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := j.generate(ctx); err != nil {
		return err
	}
	return j.touchTrigger()
}

// touchTrigger writes systemd-trigger, the file that a path unit watches.
func (j *job) touchTrigger() error {
	return os.WriteFile(filepath.Join(j.Tree.Root(), schema.SystemdTrigger.Of(j.Res).Path),
		[]byte(j.Tree.Clock().Now().String()+"\n"), 0o600)
}

// revokeTimeout is how long systemdExtern waits after a failure for a command that is revoked because of it.
const revokeTimeout = 3 * time.Second

// systemdExtern updates the services until the state does not change any more. systemd does not watch a path while the service that it
// has started for it runs, so a change meanwhile would be missed. After a failure a change is likely: the handover that sees the failure
// restores the old state.
func systemdExtern(ctx context.Context, j *job) error {
	for {
		verb, unit := serviceAction(j.Tree.Snapshot(), j.Res, j.Host)
		err := j.updateServices(ctx)
		if j.DryRun || !j.systemdOn() {
			return err
		}
		changed := false
		for done := j.env.Clock(); ; {
			if _, scan := j.Tree.Rescan(j.Res.Dir(), schema.StatusDir.Of(j.Res, j.Host).Path); scan != nil &&
				!errors.Is(scan, symlinktree.ErrVanished) {
				return errors.Join(err, scan)
			}
			v, u := serviceAction(j.Tree.Snapshot(), j.Res, j.Host)
			changed = v != verb || u != unit
			if err == nil || changed || j.env.Clock().Sub(done) >= revokeTimeout {
				break
			}
			if stop := wait.Sleep(ctx, j.env.Poll); stop != nil {
				return errors.Join(err, stop)
			}
		}
		if !changed {
			return err
		}
	}
}

// removeUnits removes the generated units of a resource that this host has left, or that has no units any more.
func (j *job) removeUnits(ctx context.Context) {
	if j.Host != j.Node || !j.systemdOn() || j.DryRun {
		return
	}
	// Another command may be starting them: wait for its end.
	unlock, err := j.lockServices(ctx)
	if err == nil {
		defer unlock()
	} else if !errors.Is(err, fs.ErrNotExist) { // after leave-resource there may be no directory to lock
		j.Warn("generated units of %s: %v", j.Res, err)
		return
	}
	removed, err := j.engine().Remove(ctx, j.Tree.Root(), string(j.Res))
	if err != nil {
		j.Warn("generated units of %s: %v; marsadm cron tries again", j.Res, err)
	}
	if len(removed) > 0 {
		j.Detail("removed units: %s", rules.Words(removed))
	}
}

// localUnits lets operations control the units on this machine.
type localUnits struct{ s *session }

// job returns a job that makes its changes in the session of an operation.
func (u localUnits) job(in *control.Session) *job {
	sub := *u.s
	sub.Session = in
	return &job{session: &sub}
}

func (u localUnits) Managed() bool { return u.job(u.s.Session).systemdOn() }

func (u localUnits) Update(ctx context.Context, s *control.Session) error {
	return u.job(s).updateServices(ctx)
}

func (u localUnits) Remove(ctx context.Context, s *control.Session) { u.job(s).removeUnits(ctx) }

func (u localUnits) RemoveStale(ctx context.Context, s *control.Session) {
	if s.Host != s.Node || !u.Managed() {
		return
	}
	for _, res := range u.job(s).engine().Resources(s.Tree.Root()) {
		if start, _ := rules.Units(s.Tree, symlinktree.Resource(res)); start == "" {
			u.Remove(ctx, s.For(res))
		}
	}
}
