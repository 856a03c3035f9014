package notifier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"os/exec"
	"strings"

	"mars/cluster/model/message"
)

// sendMail passes a message to the mail transfer agent of the machine. The recipient is an argument, so no header can
// add another.
func sendMail(ctx context.Context, address string, m *message.Notice) (output string, err error) {
	for _, name := range []string{"sendmail", "/usr/sbin/sendmail", "/usr/lib/sendmail"} {
		if sendmail, err := exec.LookPath(name); err == nil {
			return run(ctx, []string{sendmail, "-i", "--", address}, nil, mailText(address, m))
		}
	}
	return "", errors.New("the program sendmail is missing: install a mail transfer agent")
}

// mailText returns a mail with the line ends of Unix. The agent adds the sender and the date.
func mailText(address string, m *message.Notice) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "To: %s\n", address)
	b.WriteString(subjectHeader(m.Subject))
	b.WriteString("Auto-Submitted: auto-generated\n")
	b.WriteString("MIME-Version: 1.0\n")
	b.WriteString("Content-Type: text/plain; charset=utf-8\n")
	b.WriteString("Content-Transfer-Encoding: quoted-printable\n\n")
	body := quotedprintable.NewWriter(&b)
	fmt.Fprintln(body, m.Text)
	body.Close()
	return bytes.ReplaceAll(b.Bytes(), []byte("\r\n"), []byte("\n"))
}

// subjectHeader gives each encoded word a line of its own. It can have 75 characters, and RFC 2047 allows 76 for its line.
func subjectHeader(subject string) string {
	plain := oneLine(subject)
	encoded := mime.QEncoding.Encode("utf-8", plain)
	if encoded == plain {
		return "Subject: " + plain + "\n"
	}
	return "Subject:\n " + strings.ReplaceAll(encoded, " ", "\n ") + "\n"
}
