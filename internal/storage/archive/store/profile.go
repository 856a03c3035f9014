package store

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"mars/internal/format/input"
	"mars/internal/sys/vfs"
)

// profile has the settings of the environment, or of one section of a file.
type profile struct {
	values map[string]string // by their names in upper case, without AWS_
	origin Origin
}

// Origin names a profile in a file that can be read again.
type Origin struct {
	File    string `json:"file,omitempty"`
	Profile string `json:"profile,omitempty"`
	Owner   uint32 `json:"owner,omitempty"` // of the file
}

// variables are read from the environment, with AWS_ before them.
const variables = `ENDPOINT_URL_S3 ENDPOINT_URL ENDPOINT REGION DEFAULT_REGION ACCESS_KEY_ID SECRET_ACCESS_KEY SESSION_TOKEN CA_BUNDLE
	WEB_IDENTITY_TOKEN_FILE ROLE_ARN ENDPOINT_URL_STS CREDENTIAL_SOURCE EC2_METADATA_SERVICE_ENDPOINT STORAGE_CLASS SSE SSE_KMS_KEY_ID`

func environment(get func(string) string) profile {
	p := profile{values: make(map[string]string)}
	for name := range strings.FieldsSeq(variables) {
		p.values[name] = strings.TrimSpace(get("AWS_" + name))
	}
	for _, name := range []string{"AWS_S3_ENDPOINT", "AWS_S3_ENDPOINT_URL", "S3_ENDPOINT", "S3_ENDPOINT_URL"} { // for strayEndpoint
		p.values[name] = get(name)
	}
	return p
}

func (p profile) endpoint() string {
	return cmp.Or(p.values["ENDPOINT_URL_S3"], p.values["ENDPOINT_URL"], p.values["ENDPOINT"])
}

func (p profile) region() string { return cmp.Or(p.values["REGION"], p.values["DEFAULT_REGION"]) }

var likeEndpoint = input.Pattern(`^\w*(ENDP|POINT)\w*$|^(S3_)?(URL|HOST|HOST_BASE|SERVER)$`)

// strayEndpoint returns the name of an unknown setting that seems to name the server; "" if there is none.
func (p profile) strayEndpoint() string {
	for _, name := range slices.Sorted(maps.Keys(p.values)) {
		if likeEndpoint().MatchString(name) && strings.ContainsAny(p.values[name], ".:") && !slices.Contains(strings.Fields(variables), name) {
			return name
		}
	}
	return ""
}

// parseSections reads a file for the shell, whose only section is "", or a file of the AWS tools.
func parseSections(file []byte) (map[string]map[string]string, error) {
	text, err := input.Text(file)
	sections := make(map[string]map[string]string)
	section := ""
	service := ""
	depth := 0
	for i, raw := range strings.Split(text, "\n") {
		line := strings.TrimSpace(raw)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		} else if line[0] == '[' {
			head, _, _ := strings.Cut(line[1:], "]")
			section = strings.TrimPrefix(strings.Join(strings.Fields(head), " "), "profile ")
			service = ""
			continue
		}
		name, value, ok := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		name = strings.TrimPrefix(strings.ToUpper(strings.ReplaceAll(strings.TrimSpace(name), "-", "_")), "AWS_")
		if indent := strings.Index(raw, line); service != "" && indent > depth { // as endpoint_url below "s3 ="
			name += "_" + service
		} else {
			service = ""
			depth = indent
			if value == "" && section != "" {
				service = name
			}
		}
		if _, repeated := sections[section][name]; !ok || repeated {
			return nil, fmt.Errorf("line %d is not NAME=VALUE, or repeats a name", i+1)
		}
		if sections[section] == nil {
			sections[section] = make(map[string]string)
		}
		value, _, _ = strings.Cut(value, " #")
		sections[section][name] = input.Unquote(strings.TrimSpace(value))
	}
	return sections, err
}

// onlyProfile returns the section with the keys, and the settings of all sections. Those are nil if the file has several
// profiles, which shows in a repeated setting or in a second source of keys.
func onlyProfile(sections map[string]map[string]string) (name string, values map[string]string) {
	values = make(map[string]string)
	settings, sources := 0, 0
	for section, own := range sections {
		maps.Copy(values, own)
		settings += len(own)
		if (profile{values: own}).keys().hasSource() || own["CREDENTIAL_PROCESS"] != "" {
			name = section
			sources++
		}
	}
	if sources != 1 || settings > len(values) {
		return "", nil
	}
	return name, values
}

// parseProfile returns a profile of a file, which can be empty. With orOnly, the only profile of a file can have any name.
func parseProfile(path string, text []byte, name string, orOnly bool) (profile, error) {
	sections, err := parseSections(text)
	p := profile{values: make(map[string]string)}
	maps.Copy(p.values, sections[""])
	if only, values := onlyProfile(sections); orOnly && values != nil {
		name, p.values = cmp.Or(only, name), values
	}
	maps.Copy(p.values, sections[name])
	maps.Copy(p.values, sections["services "+p.values["SERVICES"]])
	p.origin.Profile = name
	// A descriptor of this process is another file in marsd.
	descriptor := path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/")
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && !descriptor {
		p.origin.File, p.origin.Owner = absolute(path), ownerOf(info)
	}
	return p, err
}

func ownerOf(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Uid }

// maxProfiles is the size of the largest file of profiles.
const maxProfiles = 1 << 20

// readProfile reads a profile from a file that can be missing, or in the unreadable home of another user.
func readProfile(path, name string) (p profile, err error) {
	if _, err := os.Stat(path); isAny(err, fs.ErrNotExist, fs.ErrPermission, syscall.ENOTDIR) {
		return p, nil
	}
	text, err := vfs.ReadFile(vfs.OS, path, maxProfiles)
	if err == nil {
		p, err = parseProfile(path, text, name, false)
	}
	if err != nil {
		return profile{}, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

// absolute returns a path that is valid in any working directory; "" for "".
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}
