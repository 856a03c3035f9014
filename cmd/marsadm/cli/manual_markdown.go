package cli

import (
	"fmt"
	"strings"

	"mars/cluster/model/setting"
)

// Reference returns the help of all commands and options as sections of Markdown.
func Reference() string {
	var index, body strings.Builder
	index.WriteString("| subject | commands |\n|---|---|\n")
	for _, g := range helpGroups() {
		fmt.Fprintf(&body, "\n## %s\n", g.title)
		var links []string
		for i := range g.verbs {
			v := &g.verbs[i]
			links = append(links, fmt.Sprintf("[%s](#marsadm-%s)", v.name, strings.ToLower(v.name)))
			referenceVerb(&body, v)
		}
		fmt.Fprintf(&index, "| %s | %s |\n", g.title, strings.Join(links, ", "))
	}
	body.WriteString("\n## Options\n\nThese are global. The others are listed with their commands.\n\n| option | meaning |\n|---|---|\n")
	cell := strings.NewReplacer("|", `\|`)
	for _, o := range globalOptions {
		fmt.Fprintf(&body, "| `%s` | %s |\n", cell.Replace(o.String()), cell.Replace(escapeMarkdown(o.help)))
	}
	referenceSettings(&body)
	body.WriteString("\n## Exit codes\n\n| code | meaning |\n|---|---|\n")
	for _, c := range exitMeanings {
		fmt.Fprintf(&body, "| %d | %s |\n", c.code, c.text)
	}
	return index.String() + body.String()
}

// referenceSettings adds the table of the settings that an operation concerns.
func referenceSettings(b *strings.Builder) {
	b.WriteString("\n## Settings that follow\n\n" + wrap("", "With \"no\", the setting is not carried over, and the "+
		"command reports that; after a replacement, the log of the new node does. With \"new\", the operation "+
		"chooses the value. A value that the new replica has already is kept. Settings of a node or of the cluster "+
		"stay, and so do links in userspace."))
	b.WriteString("\n| setting | default | move | replacement | clone | restore --as |\n|---|---|---|---|---|---|\n")
	for _, r := range setting.Rows() {
		if f := r.Fates; r.Scope != setting.OfCluster && r.Scope != setting.OfNode {
			fmt.Fprintf(b, "| [%s](#marsadm-%s) | %s | %v | %v | %v | %v |\n",
				r.Key, r.Command, r.Default, f.Move, f.Replacement, f.Clone, f.Restore)
		}
	}
}

// referenceVerb adds the section of a command. Another name of a command gets only its summary.
func referenceVerb(b *strings.Builder, v *verb) {
	fmt.Fprintf(b, "\n### marsadm %s\n\n    marsadm %s\n", v.name, strings.TrimSpace(v.name+" "+v.args))
	paragraph := func(text string) {
		if text != "" {
			b.WriteString("\n" + wrap("", escapeMarkdown(text)))
		}
	}
	paragraph(upperFirst(strings.TrimSuffix(v.help, ".")) + ".")
	if v.aliasOf != "" {
		return
	}
	paragraph(v.about)
	paragraph(needsOf(v))
	for i, o := range v.ownOptions() {
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(b, "- `%s`: %s\n", o, escapeMarkdown(o.help))
	}
	if v.example != "" {
		b.WriteString("\nExample:\n\n    " + strings.ReplaceAll(v.example, "\n", "\n    ") + "\n")
	}
}

// escapeMarkdown keeps plain text from being read as markup.
func escapeMarkdown(text string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, ">", `\>`, "#", `\#`, "$", `\$`).Replace(text)
}
