package ui

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/explain/why"
)

// maxTail limits the earlier lines of each task.
const maxTail = 1000

// logLine is a line of a task, a note of the verb, or the end.
type logLine struct {
	Task string `json:"task,omitempty"`
	Time string `json:"time,omitempty"`
	Text string `json:"text"`
	// Key is what the line has in common with its repetitions, if that is not all of it.
	Key  string `json:"key,omitempty"`
	Note bool   `json:"note,omitempty"`
	// End says that no task can write any more.
	End bool `json:"end,omitempty"`
}

var (
	logPrefix = meta.Pattern(`^(?:([a-z0-9.-]+) +\| )?(\d{4}-\S+Z) `)
	colours   = meta.Pattern(`\x1b\[[0-9;:]*m`)
)

// parseLogLine parses a line of logs --timestamps.
func parseLogLine(line string) (l logLine) {
	if m := logPrefix().FindStringSubmatch(line); m != nil {
		l.Task, l.Time, line = m[1], m[2], line[len(m[0]):]
	}
	l.Text = ctl.EscapeAll(colours().ReplaceAllString(strings.TrimSuffix(line, "\r"), ""))
	if key := why.FoldKey(l.Text); key != l.Text {
		l.Key = key
	}
	return l
}

// serveLogs runs warrenctl logs -f until the browser leaves the page.
func (s *server) serveLogs(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	kind, name, _ := strings.Cut(q.Get("of"), "/")
	tail, err := strconv.Atoi(q.Get("tail"))
	x := s.site(q.Get("site"))
	if x == nil || !slices.Contains([]string{"service", "job", "task", "node"}, kind) || !namePattern().MatchString(name) || err != nil || tail < 0 || tail > maxTail {
		http.Error(w, "want site=CONTEXT, of=service/NAME, job/NAME, task/NAME or node/NAME, and tail=0 to "+strconv.Itoa(maxTail), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	out := newStream[logLine](w)
	writer := func(parse func(string) logLine) *ctl.LineWriter {
		return &ctl.LineWriter{Emit: func(lines []string) error { return out.send(ctl.Collect(lines, parse)...) }}
	}
	note := func(line string) logLine {
		return logLine{Time: time.Now().UTC().Format("2006-01-02T15:04:05.000000Z"), Text: ctl.EscapeAll(line), Note: true}
	}
	p := s.newProgram(writer(parseLogLine), writer(note))
	verb := []string{"logs", "--timestamps"}
	if kind == "node" {
		verb = []string{"node", "logs"}
	}
	verb = append(verb, "--follow", "--tail", strconv.Itoa(tail), q.Get("of"))
	if s.execute(p, ctx, arguments(x, verb...)) == ctl.CodeOK {
		_ = out.send(logLine{End: true})
	}
}
