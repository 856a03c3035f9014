package machine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/service"
	"mars/internal/testkit/testutil"
)

// runShipped runs a health check of the package. A silent server makes it wait for its timeout.
func runShipped(t *testing.T, name string, serverIsSilent bool, env ...string) error {
	testutil.Program(t, "bash")
	dir, err := filepath.Abs("../../../../packaging/checks")
	if err != nil {
		t.Fatal(err)
	}
	check := service.Check{Name: name, Timeout: time.Minute}
	if serverIsSilent {
		check.Timeout = time.Second
	}
	return (&checker{dirs: []string{dir}}).run(t.Context(), check, append(env, "PATH="+checkPath))
}

// The answers of a server that are no text.
const (
	silence = "silence"
	refusal = "refusal"
)

// answerAll gives each client the same answer, once it has sent something.
func answerAll(t *testing.T, l net.Listener, answer string) {
	t.Cleanup(func() { l.Close() })
	switch answer {
	case refusal:
		l.Close()
		return
	case silence:
		return
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Read(make([]byte, 4096))
			_, _ = io.WriteString(conn, answer)
			conn.Close()
		}
	}()
}

func expectResult(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, service.ErrCheckUnusable) {
		t.Errorf("the result is %v, want %q", err, want)
	}
}

func TestShippedHTTPCheck(t *testing.T) {
	for name, c := range map[string]struct{ answer, want string }{
		"a page":         {"HTTP/1.1 200 OK\r\n\r\n", ""},
		"no reason":      {"HTTP/1.0 204\r\n\r\n", ""},
		"a redirect":     {"HTTP/1.1 301 Moved\r\n\r\n", ""},
		"a login":        {"HTTP/1.1 401 Unauthorized\r\n\r\n", ""},
		"an overload":    {"HTTP/1.1 503 Unavailable\r\n\r\n", ""},
		"a dead backend": {"HTTP/1.1 502 Bad Gateway\r\n\r\n", "status 502"},
		"another server": {"SSH-2.0\r\n", "no HTTP response"},
		"no answer":      {"", "no HTTP response"},
		"no server":      {refusal, "accepts no connection"},
		"a frozen one":   {silence, "has not answered"},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			port := fmt.Sprint("HTTP_PORT=", l.Addr().(*net.TCPAddr).Port)
			answerAll(t, l, c.answer)
			expectResult(t, runShipped(t, "http", c.answer == silence, "MARS_ADDRESS=127.0.0.1", port), c.want)
		})
	}
}

// errorResponse is the message with which PostgreSQL refuses a client.
func errorResponse(sqlState string) string {
	fields := "SFATAL\x00C" + sqlState + "\x00Mrefused\x00\x00"
	return "E" + string(binary.BigEndian.AppendUint32(nil, uint32(len(fields)+4))) + fields
}

func TestShippedPostgreSQLCheck(t *testing.T) {
	if _, err := exec.LookPath("pg_isready"); err != nil {
		testutil.Skip(t, "pg_isready is not installed")
	}
	for name, c := range map[string]struct{ dataDir, answer, want string }{
		"recovery":            {"srv/db", errorResponse("57P03"), "not ready"},
		"too many clients":    {"srv/db", errorResponse("53300"), ""},
		"no access":           {"srv/db/15/main", errorResponse("28000"), ""},
		"a killed server":     {"srv/db", refusal, "no response"},
		"a frozen one":        {"srv/db", silence, "has not answered"},
		"not that of service": {"srv/other", errorResponse("53300"), "no server runs"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			l, err := net.Listen("unix", b.path(".s.PGSQL.5433"))
			b.must(err)
			answerAll(t, l, c.answer)
			b.write(c.dataDir+"/postmaster.pid", "1\n/data\n1\n5433\n"+b.dir+"\n*\n")
			expectResult(t, runShipped(t, "postgresql", c.answer == silence, "MARS_MOUNTS="+b.path("srv/wal")+" "+b.path("srv/db")), c.want)
		})
	}
}
