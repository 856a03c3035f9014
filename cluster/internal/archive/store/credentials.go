package store

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"mars/internal/format/input"
)

// Credentials give access to an S3 server.
type Credentials struct {
	Endpoint string `json:"endpoint,omitempty"` // a URL or a host; "": Amazon
	Region   string `json:"region,omitempty"`
	ID       string `json:"id,omitempty"`
	Secret   string `json:"secret,omitempty"`
	Token    string `json:"token,omitempty"`
}

// FromVariables returns the credentials in the usual variables.
func FromVariables(get func(name string) string) (Credentials, error) {
	value := func(name string) string { return strings.TrimSpace(get("AWS_" + name)) }
	c := Credentials{cmp.Or(value("ENDPOINT_URL_S3"), value("ENDPOINT_URL")), cmp.Or(value("REGION"), value("DEFAULT_REGION")),
		value("ACCESS_KEY_ID"), value("SECRET_ACCESS_KEY"), value("SESSION_TOKEN")}
	if c.ID == "" || c.Secret == "" {
		return c, errors.New("AWS_ACCESS_KEY_ID or AWS_SECRET_ACCESS_KEY is not set")
	}
	return c, nil
}

// ParseCredentials reads these variables from a file for the shell, or from a file of the AWS tools with one profile.
func ParseCredentials(file []byte) (Credentials, error) {
	text, err := input.Text(file)
	if err != nil {
		return Credentials{}, err
	}
	values := make(map[string]string)
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || strings.Contains("#;[", line[:1]) {
			continue
		}
		name, value, ok := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		name = "AWS_" + strings.TrimPrefix(strings.ToUpper(strings.TrimSpace(name)), "AWS_")
		if name == "AWS_ENDPOINT" { // ignoring it would send the requests to Amazon
			name += "_URL"
		}
		if _, repeated := values[name]; !ok || repeated {
			return Credentials{}, fmt.Errorf("line %d is not NAME=VALUE, or repeats a name; the file can have one profile", i+1)
		}
		value, _, _ = strings.Cut(value, " #")
		values[name] = input.Unquote(strings.TrimSpace(value))
	}
	return FromVariables(func(name string) string { return values[name] })
}
