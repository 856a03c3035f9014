package plan

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
)

func TestFormatNeedsReservation(t *testing.T) {
	mkfsRuns := func(c *serviceCase) { c.Formatting = []string{""} }
	runServiceRows(t, []serviceRow{
		{"it comes first", given(unformatted), "reserve-volumes", "starting"},
		{"beside the service", given(allUp, unformatted), "reserve-volumes", "running"},
		{"not with an obstacle", given(unformatted, lacksUnit), "", "failed"},
		{"nbdfuse has to connect", given(unformatted, func(c *serviceCase) { c.DevicesReady = false }), "", "starting"},
		{"it outlasts the order", given(reserved, duringStep(StepFormat)), "", ""},
		{"the mkfs of an earlier marsd", given(reserved, mkfsRuns), "", "starting"},
		{"the role waits for that", given(reserved, mkfsRuns, linked("primary", "(none)")), "", "stopped"},
		{"it ends before the start", given(reserved), "release-volumes", "starting"},
	})
}

func TestServiceShowsMissingFilesystem(t *testing.T) {
	unproven := func(c *serviceCase) { c.Unproven = []string{""} }
	opened := func(c *serviceCase) { c.InUse = []string{""} }
	for name, c := range map[string]struct {
		changes        []serviceChange
		steps, problem string
	}{
		"after a start":       {given(allUp, unproven), "probe-filesystems", ""},
		"after a failed mkfs": {given(allUp, unproven, failedStep(StepFormat, 1, 0)), "probe-filesystems", "exit 1"},
		"after a probe":       {given(allUp, unproven, failedStep(StepProbe, 9, 0)), "", "exit 1"},
		"a minute later":      {given(allUp, unproven, failedStep(StepProbe, 9, time.Minute)), "probe-filesystems", "exit 1"},
		"before the format":   {given(allUp, unproven, unformatted), "reserve-volumes", "r0 is not formatted yet"},
		"with a client":       {given(allUp, unproven, unformatted, opened), "", "r0 is not formatted while a client has it open"},
	} {
		steps, report := planService(t, c.changes...)
		if steps != c.steps || report.Problem != c.problem || report.State != schema.ServiceRunning {
			t.Errorf("%s: got %q and %+v, want %q and the problem %q", name, steps, report, c.steps, c.problem)
		}
	}
}

func TestStartedServiceFollowsChanges(t *testing.T) {
	differs := func(c *serviceCase) { c.SpecDiffers = true }
	needsStop := func(c *serviceCase) { c.SpecNeedsStop = true }
	mounted := func(c *serviceCase) { c.Mounted = true }
	fuseUnwanted := func(c *serviceCase) { c.facts.FuseUnwanted = true }
	outgrown := func(point string) serviceChange {
		return func(c *serviceCase) {
			c.Spec.Volumes = []service.Volume{{Mount: schema.Mount{Path: point}}}
			c.Outgrown = []string{""}
		}
	}
	runServiceRows(t, []serviceRow{
		{"a further unit", given(allUp, differs), "start-service", "starting"},
		{"a misspelt unit", given(allUp, differs, needsStop, unprepared, lacksUnit), "", "running"},
		{"a lost device", given(allUp, lacksUnit, func(c *serviceCase) { c.DeviceLost = true }), "stop-service", "stopping"},
		{"a mount on a small device", given(allUp, outgrown("/srv")), "stop-service", "stopping"},
		{"it could not start again", given(allUp, outgrown("/srv"), lacksUnit), "", "running"},
		{"a small device without a mount", given(allUp, outgrown(""), mounted, fuseUnwanted), "detach-fuse", "running"},
		{"the unmount precedes the detach", given(allUp, needsStop, mounted, fuseUnwanted), "stop-service", "stopping"},
		{"the kernel still unmounts", given(duringStep(StepStop), fuseUnwanted), "", ""},
		{"the kernel already mounts", given(duringStep(StepStart), fuseUnwanted), "", ""},
		{"new units need no device", given(duringStep(StepPrepare), fuseUnwanted), "detach-fuse", ""},
		{"units need no device of FUSE", given(allUp, fuseUnwanted), "detach-fuse", "running"},
	})
}

func TestServiceShowsDeviceThatCouldNotGrow(t *testing.T) {
	steps, report := planService(t, allUp, func(c *serviceCase) { c.StillSmall = []string{""} })
	if steps != "" || !strings.HasPrefix(report.Problem, "r0 has kept its size") {
		t.Errorf("got %q and %+v, want no step and a problem", steps, report)
	}
}

func TestServiceShowsForeignMountOnSmallDevice(t *testing.T) {
	steps, report := planService(t, allUp, func(c *serviceCase) {
		c.Spec.Volumes = []service.Volume{{Filesystem: "ext4"}}
		c.Outgrown = []string{""}
		c.Grown = map[string]int64{"": 4096}
	})
	if steps != "" || !strings.HasPrefix(report.Problem, "r0 has kept its size") {
		t.Errorf("got %q and %+v, want no step and a problem", steps, report)
	}
}

func TestServiceReportsSizeOfFilesystems(t *testing.T) {
	const size = 1 << 20
	for name, row := range map[string]struct {
		grown map[string]int64
		want  int64
	}{
		"before the first growth":  {map[string]int64{"": 0}, 0},
		"the volume has grown":     {map[string]int64{"": size / 2}, size / 2},
		"the file system follows":  {map[string]int64{"": size}, size},
		"a partial block":          {map[string]int64{"": size + 512}, size},
		"it has no writable mount": {nil, size},
	} {
		_, report := planService(t, allUp, func(c *serviceCase) {
			c.links["size"] = strconv.Itoa(size)
			c.Spec.Volumes = []service.Volume{{Filesystem: "ext4"}}
			c.Grown = row.grown
		})
		if report.GrownTo != row.want {
			t.Errorf("%s: the report has %d bytes, want %d", name, report.GrownTo, row.want)
		}
	}
}

func TestServiceReportKeepsEndOfOutput(t *testing.T) {
	notGrown := func(c *serviceCase) {
		c.GrowDue = []string{""}
		c.Failure = ServiceFailure{Step: StepGrow, Text: "resize2fs: " + strings.Repeat("ä", 300) + " Permission denied"}
	}
	_, report := planService(t, allUp, notGrown)
	hasBothEnds := strings.HasPrefix(report.Problem, "resize2fs: ") && strings.HasSuffix(report.Problem, " Permission denied")
	if !hasBothEnds || len(report.Problem) > 300 {
		t.Errorf("the problem is %q", report.Problem)
	}
}
