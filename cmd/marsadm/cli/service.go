package cli

import (
	"cmp"
	"context"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/cluster/model/setting"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var (
	optMountOptions = textOption(option{name: "options", value: "OPTION,...", repeated: addsUp, nonEmpty: true, strict: true,
		help: "mount options, such as noatime; marsd adds nosuid and nodev, and for XFS nouuid"})
	optCheckEvery = textOption(option{name: "every", value: "SPAN", nonEmpty: true, strict: true,
		help: "time between two runs of the check; default " + input.FormatSpan(service.DefaultCheckEvery)})
	optCheckTimeout = textOption(option{name: "check-timeout", value: "SPAN", nonEmpty: true, strict: true,
		help: "time after which a run is killed, and counts as failed; default " + input.FormatSpan(service.DefaultCheckTimeout)})
	optRestartTimeout = textOption(option{name: "restart-timeout", value: "SPAN", nonEmpty: true, strict: true,
		help: "time for which the check may keep failing after a restart; default " + input.FormatSpan(service.DefaultRestartTimeout)})
	optStartServices = switchOption(option{name: "start-services", strict: true,
		help: "with --all: also start the units, and bring up the virtual IPs"})
)

func serviceVerbs() []verb {
	return []verb{setVerb(setting.Filesystem, setFilesystem, verb{
		help: "declare the file system of a volume, so that it grows with the volume",
		about: "This command formats nothing. marsd creates a file system only on a volume that marsadm apply has " +
			"created with the key filesystem, and only once.",
		example:  "marsadm set-filesystem r0 xfs",
		complete: offer(conf.Ext4, conf.XFS, desired.Off),
		ofVolume: true,
	}), setVerb(setting.Mount, setMount, verb{
		help: "let the primary mount a volume",
		about: "The setting allow-services of each member has to include the path. Options that are left out are reset. " +
			"A change restarts the service.",
		example: "marsadm set-mount r0 /srv/db --owner postgres",
		options: uses(optMountOptions, optOwner.withValue("USER[:GROUP]").withHelp("owner of the root directory of "+
			"the file system")),
		complete: directories,
		ofVolume: true, single: true,
	}), setVerb(setting.ServiceUnits, setUnits, verb{
		help: "let the primary run systemd units",
		about: "The primary starts the units in this order after the mounts, and stops them in the reverse order. " +
			"Set the mounts first. The setting allow-services of each member has to include the units.",
		example:  "marsadm set-units r0 postgresql@15-main.service",
		complete: offer(desired.Off),
		single:   true,
	}), setVerb(setting.ServiceAddress, setAddress, verb{
		help: "let the primary bring up the virtual IP of a service",
		about: "The primary adds and announces the virtual IP before it starts the units. SITE is the site label of " +
			"its pools. The setting allow-services of each member has to include the address.",
		example:  "marsadm set-address r0 192.0.2.10/24",
		complete: offer(desired.Off),
		single:   true,
	}), setVerb(setting.HealthCheck, setHealthCheck, verb{
		help: "let the primary test whether the application answers",
		about: "NAME is a program in " + conf.CheckDir + " on each member, or one of the shipped checks postgresql " +
			"and http. If the check keeps failing after its first success, marsd restarts the service, and with " +
			"automatic failover then moves it. The exit code 75 means alive but not ready, which restarts and moves " +
			"nothing. Options that are left out are reset. As for each command, --timeout limits only the command itself.",
		example:  "marsadm set-health-check r0 postgresql --every 10s",
		options:  uses(optCheckEvery, optCheckTimeout, optRestartTimeout),
		complete: offer("postgresql", "http", desired.Off),
		single:   true,
	}), {
		name: "start-service", args: "RES",
		help: "start a service that apply or restore --all has held back",
		about: "After restore --all, the units and virtual IPs wait for this command. A new resource that has the name of " +
			"an archived one also waits: either restore it, or run this command and consent (--yes) to start it empty.",
		example: "marsadm start-service r0",
		res:     oneRes, anyResource: true, each: startService,
	}}
}

func setFilesystem(_ context.Context, j *job, filesystem string) error {
	return j.setVolumeKey(desired.FilesystemOf(j.volume), service.Volume{Name: j.volume, Filesystem: filesystem})
}

func setMount(_ context.Context, j *job, path string) (err error) {
	mount := schema.Mount{Path: path, Options: optMountOptions.of(j), Owner: optOwner.of(j)}
	switch {
	case path != "":
		if mount, err = service.ParseMount(mount); err != nil {
			return refusal.Usage("%v", err)
		}
	case mount != schema.Mount{}:
		return refusal.Usage("set-mount: off takes no options")
	}
	return j.setVolumeKey(desired.MountOf(j.volume), service.Volume{Name: j.volume, Mount: mount})
}

func (j *job) setVolumeKey(k *desired.Key, v service.Volume) error {
	if _, err := rules.FindVolume(j.Tree, j.Res, v.Name); err != nil {
		return err
	}
	var to desired.Service
	to.SetVolume(v)
	return ops.SetService(j.Session, k, to)
}

func setUnits(_ context.Context, j *job, units string) error {
	return ops.SetService(j.Session, desired.Units, desired.Service{Units: units})
}

func setAddress(_ context.Context, j *job, address string) error {
	return ops.SetService(j.Session, desired.Address, desired.Service{Address: address})
}

func setHealthCheck(_ context.Context, j *job, name string) error {
	if err := conf.RefuseSwitch(name); err != nil {
		return refusal.Usage("%v", err)
	}
	every, everyErr := checkSpan("--every", optCheckEvery.of(j))
	timeout, timeoutErr := checkSpan("--check-timeout", optCheckTimeout.of(j))
	restartTimeout, restartErr := checkSpan("--restart-timeout", optRestartTimeout.of(j))
	if err := cmp.Or(everyErr, timeoutErr, restartErr); err != nil {
		return err
	}
	check := schema.HealthCheck{Name: name, Every: every, Timeout: timeout, RestartTimeout: restartTimeout}
	if name == "" && check != (schema.HealthCheck{}) {
		return refusal.Usage("set-health-check: off takes no options")
	}
	return ops.SetService(j.Session, desired.HealthCheck, desired.Service{Check: check})
}

// checkSpan returns the seconds of an option of set-health-check; 0 if it is not given.
func checkSpan(option, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	seconds, err := desired.ParseCheckSpan(text)
	if err != nil {
		return 0, refusal.Usage("%s: %v", option, err)
	}
	return seconds, nil
}

func startService(_ context.Context, j *job) error { return ops.StartService(j.Session) }
