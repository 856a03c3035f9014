package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"mars/cmd/internal/settings"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/wording"
)

// generatedMarker begins a comment in each page that is generated as a whole.
const generatedMarker = "<!-- made by make man"

// write brings all generated files below root up to date.
func write(root string) error {
	files, err := generate(root)
	if err != nil {
		return err
	}
	for name, text := range files {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// generate returns the generated files by their names.
func generate(root string) (map[string]string, error) {
	page, err := os.ReadFile(filepath.Join(root, "docs/reference/DIFFERENCES.md"))
	if err != nil {
		return nil, err
	}
	_, differences, _ := strings.Cut(string(page), "\n\n") // without the title
	manual := cli.Manual(differences)
	files := map[string]string{"docs/man/marsadm.8": manual, "docs/man/mars.5": tree(), "docs/reference/CONDITIONS.md": conditions()}
	files["docs/reference/COMMANDS.md"] = commandsPage(cli.Reference())
	for shell, name := range map[string]string{"bash": "marsadm.bash", "zsh": "_marsadm", "fish": "marsadm.fish"} {
		text, err := cli.CompletionScript(shell)
		if err != nil {
			return nil, err
		}
		files["packaging/completion/"+name] = text
	}
	files["docs/man/marsd.8"] = daemon(settingsFlags())
	files["packaging/marsd.conf"] = settingsFile(settingsFlags())
	files["docs/reference/SETTINGS.md"] = settingsPage(settingsFlags())
	doc, err := os.ReadFile(filepath.Join(root, schemaPage))
	if err == nil {
		files[schemaPage], err = splice(string(doc), schemaBegin, schemaTables())
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", schemaPage, err)
	}
	return files, nil
}

// end is the line after a generated block.
const end = "<!-- end -->"

// splice puts text between the line that starts with begin and the line end.
func splice(doc, begin, text string) (string, error) {
	i := strings.Index(doc, begin)
	if i < 0 {
		return "", errors.New("no line " + begin)
	}
	j := strings.IndexByte(doc[i:], '\n')
	k := strings.Index(doc[i:], end)
	if j < 0 || k < j {
		return "", errors.New("no line " + end)
	}
	return doc[:i+j+1] + "\n" + text + "\n" + doc[i+k:], nil
}

// settingsFlags returns the settings of marsd with the defaults of a machine without a MARS environment.
func settingsFlags() *pflag.FlagSet {
	s := settings.New()
	s.Node.Root = "/mars"
	s.Node.Node = ""
	s.Node.SecretFile = "/etc/mars/secret"
	s.Node.Secret = ""
	f := pflag.NewFlagSet("marsd", pflag.ContinueOnError)
	s.Flags(f)
	return f
}

// settingsFile returns an example of the --config file: every setting as a comment, with its default.
func settingsFile(flags *pflag.FlagSet) string {
	var b strings.Builder
	b.WriteString("# Settings of marsd(8). Remove the # of a line to change a setting, then: " +
		"systemctl reload marsd\n# Sizes: 4096, 64M, 1.5G (units of 1024). Durations: 500ms, 5s, 2m.\n")
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name == "config" {
			return
		}
		b.WriteString("\n")
		for _, line := range wrap(upperFirst(f.Usage)+".", 118) {
			b.WriteString("# " + line + "\n")
		}
		value := strings.Trim(f.DefValue, "[]")
		fmt.Fprintf(&b, "#%s = %s\n", f.Name, value)
	})
	return strings.ReplaceAll(b.String(), " = \n", " =\n")
}

// units of the values of settings, by their types.
var units = map[string]string{"size": "bytes, K, M, G, T", "duration": "ms, s, m, h", "int": "number",
	"int64": "number", "bool": "true, false", "amounts": "4 amounts", "string": "text", "stringSlice": "list",
	"destinations": "list", "url": "URL"}

// settingsPage returns docs/reference/SETTINGS.md.
func settingsPage(flags *pflag.FlagSet) string {
	var b strings.Builder
	b.WriteString(generatedMarker + ` from cmd/internal/settings -->
# All settings of marsd

A setting is a line ` + "`SETTING = VALUE` in `/etc/mars/marsd.conf`, followed by `systemctl reload marsd`, or a flag\n`--SETTING VALUE`" + `. Sizes count in units of 1024.
` + "`marsd --config FILE --print` shows the effective values and checks them.\n`marsadm` takes `root`, `node` and `secret` from the same file." + `

| setting | unit | default | what it is | change it when |
|---|---|---|---|---|
`)
	cell := strings.NewReplacer("|", `\|`)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name == "config" {
			return
		}
		value := strings.Trim(f.DefValue, "[]")
		if value != "" {
			value = "`" + value + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", f.Name, units[f.Value.Type()], value, cell.Replace(f.Usage),
			cell.Replace(settings.When[f.Name]))
	})
	return b.String()
}

func upperFirst(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// wrap breaks a text into lines of at most width characters, if its words permit.
func wrap(text string, width int) (lines []string) {
	return strings.Split(strings.TrimSuffix(wording.Wrap("", text, "", width), "\n"), "\n")
}

// daemon returns the manual page marsd(8).
func daemon(flags *pflag.FlagSet) string {
	p := wording.NewManPage("marsd", 8, "replicate block devices asynchronously")
	p.Section("SYNOPSIS")
	p.Para("`marsd` [options]")
	p.Para("`marsd demo` [options]")
	p.Section("DESCRIPTION")
	p.Para("`marsd` runs on every node of a MARS cluster. On the primary of a resource it serves the device, " +
		"appends each write to a transaction log and later writes it back to the disk; " +
		"on the secondaries it fetches the log and replays it in the same order. " +
		"A secondary is always a crash-consistent, perhaps older, version of the device.")
	p.Para("It reads the desired state from links below its root, which marsadm(8) or the administrator writes, see mars(5), " +
		"and reports its status in links as well. Nodes need the same cluster secret. They use two ports: " +
		"one for gossip (UDP and TCP), and the next higher one for the data and the tree (TLS 1.3).")
	p.Para("It runs in the foreground, logs to standard error and tells systemd when it is ready.")
	p.Section("OPTIONS")
	flags.VisitAll(func(f *pflag.Flag) { p.Item("--"+f.Name, f.Usage) })
	p.Item("--check", "list everything that would keep marsd from starting, and exit")
	p.Section("COMMANDS")
	p.Item("marsd reload [options]",
		"Check the settings, make the running marsd execute the installed program with them, and wait for the result. "+
			"Block devices and clients of the unix sockets pause briefly; clients of --nbd-tcp are disconnected. "+
			"If the settings are wrong, the running marsd continues with the old ones.")
	p.Item("marsd drop-device DEVICE", "Remove a ublk device that waits for marsd. Its users get I/O errors.")
	p.Item("marsd nbd-client DIR", "Write the TLS files of an external NBD client into DIR.")
	p.Item("marsd demo [--keep] [--tour] [--dir DIR] [--size SIZE]",
		"Run a cluster of three nodes on this machine, and show an automatic failover and a point-in-time recovery. "+
			"It needs no root. --keep leaves the cluster running, and --tour shows the commands of the original MARS instead.")
	p.Section("SIGNALS")
	p.Item("SIGTERM, SIGINT", "Release the devices, write back to the disks, publish the positions, and exit.")
	p.Item("SIGHUP", "Read the file of --config again, for --"+strings.Join(settings.Reloadable, ", --")+"; "+
		"other settings need a restart or marsd reload.")
	p.Item("SIGUSR2", "Execute the program that is now installed at the path of marsd, as marsd reload does, with the same options.")
	p.Section("ENVIRONMENT")
	p.Para("MARS_ROOT, MARS_NODE and MARS_SECRET correspond to --root, --node and --secret; MARS_SECRET may hold the secret itself.")
	p.Section("FILES")
	p.Item("/mars", "The root, with the tree and the logs. It is a file system of its own.")
	p.Item("/etc/mars/marsd.conf", "Settings, one SETTING = VALUE per line, if --config names it, as the packaged unit does.")
	p.Item("/etc/mars/checks, /usr/lib/mars/checks", "The programs that the key health-check can name: your own, and those of the package.")
	p.Item("/etc/mars/drills, /usr/lib/mars/drills", "Likewise the drill programs that the key rehearse can name.")
	p.Item("/etc/mars/secret", "The cluster secret, mode 0600, the same on all nodes.")
	p.Item("/run/mars/RES.sock", "The device of a resource, as an NBD export named RES, while this node is its primary.")
	p.Section("SEE ALSO")
	p.Para("marsadm(8), mars(5)")
	return p.String()
}
