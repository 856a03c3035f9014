package machine

import "testing"

func TestDecisiveLine(t *testing.T) {
	for output, want := range map[string]string{
		"Error: pg_ctl start exited with status 1:\n" +
			"2027-01-04 10:00:00.123 UTC [77] FATAL:  could not write lock file: No space left on device\n" +
			"pg_ctl: could not start server\nExamine the log output.\n": "FATAL: could not write lock file: No space left on device",
		"nginx: [emerg] unknown directive \"lisen\"\nnginx: configuration file test failed\n": "[emerg] unknown directive \"lisen\"",
		"mount: /srv/db: wrong fs type, bad option.\n  dmesg(1) may have more information.\n": "mount: /srv/db: wrong fs type, bad option.",
		"starting\nport 80 is taken\n\n": "port 80 is taken",
		"":                               "",
	} {
		if got := decisiveLine(printableLines(output)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
