package redact

import (
	"strings"
	"testing"
)

func TestSecretsAreRemoved(t *testing.T) {
	token := strings.Repeat("h", 26) + "." + strings.Repeat("2", 52)
	for text, secret := range map[string]string{
		"s3://AKIA:hunter2@host/bucket":                        "hunter2",
		"s3://AKIA:hun/ter@2@host/bucket":                      "ter",
		`Put "https://host/o?X-Amz-Signature=hunter2": EOF`:    "hunter2",
		"AWS_SECRET_ACCESS_KEY=hunter2 marsadm":                "hunter2",
		"--token=" + token:                                     token[:26],
		"join with " + token:                                   token[27:],
		"setup mars1." + strings.Repeat("Ab-_", 20):            "Ab-_",
		"-----BEGIN PRIVATE KEY-----\nhunter2\n(cut off here)": "hunter2",
	} {
		if got := Text(text); strings.Contains(got, secret) || !strings.Contains(got, Mark) {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}

func TestOtherTextStays(t *testing.T) {
	for _, text := range []string{"", "marsadm set-target offsite s3://host/bucket", "mailto:ops@example.org", "--max-loss=30s", "/dev/vg/db"} {
		if got := Text(text); got != text {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}
