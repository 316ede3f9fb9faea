package logship

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	// maxStreamMessage is below rsyslog's default limit. A receiver may take the rest of a longer message for a new
	// one, whose header the task would then have written.
	maxStreamMessage = 8000
	// maxDatagram needs no fragments (RFC 5426, section 3.2).
	maxDatagram = 1180

	userInfo   = 1<<3 | 6 // facility and severity
	syslogTime = "2006-01-02T15:04:05.000000Z"
)

// messages returns a record as messages of RFC 5424. A + after the stream says that the line goes on.
func (s *syslog) messages(r logRecord) (all []string) {
	limit := maxStreamMessage
	if s.isUDP() {
		limit = maxDatagram
	}
	nextHeader := func() string {
		at := r.Time.Add(tick * time.Duration(len(all))) // pieces can be equal, too; see Record.Stamp
		return fmt.Sprintf("<%d>1 %s %.255s %.48s %.128s %s", userInfo, at.UTC().Format(syslogTime),
			s.Node+"."+s.Site, cmp.Or(r.Source.Workload.Name, "-"), r.Source.Container, r.Stream)
	}
	header := nextHeader()
	room := limit - len(header) - len("+ - ")
	text := escape(r.Text)
	for len(text) > room {
		end := room
		for !utf8.RuneStart(text[end]) {
			end--
		}
		all = append(all, header+"+ - "+text[:end])
		text, header = text[end:], nextHeader()
	}
	if r.Partial {
		header += "+"
	}
	return append(all, header+" - "+text)
}

// escape returns valid UTF-8 that cannot end a line or control a terminal. Its notation is rsyslog's.
func escape(text string) string {
	var out strings.Builder
	out.Grow(len(text))
	for _, r := range text {
		isSeparator := r == '\u2028' || r == '\u2029'
		if isSeparator || unicode.IsControl(r) && r != '\t' {
			fmt.Fprintf(&out, "#%03o", r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
