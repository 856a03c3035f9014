package macro

import (
	"fmt"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
)

// commstate returns how long the designated primary has been unreachable, "" if that is shorter than Window or unknown.
func (c *Context) commstate() string {
	p := c.Designated()
	if p == "" {
		return ""
	}
	if k := c.Contact(p); k.Heard && k.Silence >= c.Window {
		return wording.HumanSeconds(k.Silence.Seconds())
	}
	return ""
}

func (c *Context) counts() string {
	return fmt.Sprintf("[%d/%d]", len(status.Members(c.Tree, c.Res)), len(status.Hosts(c.Tree)))
}

func (c *Context) deviceStats(host string) string {
	if schema.OpenCount.Of(c.Resource(), host).Get(c.Tree) == 0 {
		return "Closed"
	}
	parts := []string{"Opened"}
	if m, ok := c.Mounted(host); ok {
		parts = append(parts, m.Point)
	}
	if code := schema.LogError.Of(c.Resource(), host).Get(c.Tree); code != 0 {
		parts = append(parts, fmt.Sprintf("DEVICE_ERROR=%d%s", code, status.ErrnoText(fmt.Sprint(code))))
	}
	parts = append(parts, fmt.Sprintf("%d IOPS", c.OpsRate(host, "if")))
	if n := schema.InFlight.Of(c.Resource(), host).Get(c.Tree); n > 0 {
		parts = append(parts, fmt.Sprintf("%d Flying", n))
		if done, ok := schema.SlowRequest.Of(c.Resource(), host).Lookup(c.Tree); ok {
			if age := c.Since(done, schema.SlowRequest.Of(c.Resource(), host).Path); age >= c.Window {
				parts = append(parts, "HANGING age: "+wording.HumanSeconds(age.Seconds()))
			}
		}
	}
	return strings.Join(parts, ", ")
}

// hints returns lines about disk space that the resource does not use.
func (c *Context) hints(host string) string {
	var b strings.Builder
	for _, v := range c.Volumes(host) {
		unused, possible := c.SpareSpace(v)
		if unused > 0 {
			fmt.Fprintf(&b, "     Hint: you are wasting %s on disk %s\n", wording.HumanNumber(float64(unused)), v.Disk)
		}
		if kind := "resource"; possible > 0 {
			if v.Name != volume.First {
				kind = "volume"
			}
			fmt.Fprintf(&b, "     Hint: marsadm resize would increase %s %s by %s\n",
				kind, v.DeviceName, wording.HumanNumber(float64(possible)))
		}
	}
	return b.String()
}

func (c *Context) messageBlock(host string) string {
	var b strings.Builder
	for _, k := range []struct{ kind, title string }{{"err-", "ERRORS  "}, {"wrn-", "WARNINGS"}} {
		if list := c.Messages(schema.StatusDir.Of(c.Resource(), host).Path, k.kind, status.Says); len(list) > 0 {
			fmt.Fprintf(&b, "%s LNK  (%d):\n", k.title, len(list))
			for _, m := range list {
				b.WriteString(prettyStamps(m, c.Real.Location(), false) + "\n")
			}
		}
	}
	return b.String()
}

// ResourceHeading precedes each block of a list.
func (c *Context) ResourceHeading() string {
	kind := "resource"
	if !status.IsMember(c.Tree, c.Res, c.Host) {
		kind = "guest"
	}
	return fmt.Sprintf("--------- %s %s %s %s\n", kind, c.Res, wording.HumanNumber(float64(c.Size())), c.counts())
}

// features parses the value "F,S,0xMASK" of a features link.
func features(v string) (version, strategy, mask int64) {
	f := strings.SplitN(v, ",", 3)
	for len(f) < 3 {
		f = append(f, "")
	}
	_, _ = fmt.Sscanf(strings.TrimSpace(f[2]), "0x%x", &mask)
	return Number(f[0]), Number(f[1]), mask
}

func ocfMacros() []Macro {
	return []Macro{
		prim("ocf-state", "{order}{max_loss}",
			"monitor code and promotion score of this node for Pacemaker; order is stopped, started or promoted",
			func(c *Context, a Args) string {
				return DecideOCF(ReadOCFFacts(&c.Context), OCFOrder(a.At(0, string(Started))), a.At(1, "")).String()
			}),
	}
}
