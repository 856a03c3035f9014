package conf

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"mars/internal/format/redact"
)

// ParseProxy reads the setting notify-proxy. The result is nil for an empty value. No error contains the value, which
// can have a password.
func ParseProxy(value string) (*url.URL, error) {
	if value == "" {
		return nil, nil
	}
	if strings.Contains(value, "#") {
		return nil, fmt.Errorf("the proxy %w", errHash)
	}
	u, err := url.Parse(value)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != ""
	if !isHTTP || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, errors.New("the proxy is not http://[USER:PASSWORD@]HOST[:PORT], or the same with https")
	}
	return u, nil
}

// ProxyName returns the setting notify-proxy in a form that may be shown.
func ProxyName(value string) string {
	u, err := ParseProxy(value)
	switch {
	case err != nil:
		return redact.Mark
	case u == nil:
		return ""
	case u.User != nil:
		return u.Scheme + "://" + redact.Mark + "@" + u.Host
	}
	return u.Scheme + "://" + u.Host
}
