package logs

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/internal/stall"
)

const (
	maxJournalLines = 5000
	journalTimeout  = 20 * time.Second
)

// readJournal reads what systemd has kept of a node's log, including earlier boots.
type readJournal struct {
	Program string // journalctl
	BootID  string // of the kernel
	// Unit returns the service that runs the node, or "".
	Unit func(context.Context) (string, error)

	guard stall.Guard
}

// before returns at most limit lines from before an uptime of this boot, oldest first. An error says why there are
// no more.
func (j *readJournal) before(ctx context.Context, end, maxAge time.Duration, limit int) ([]record, error) {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	unit, err := j.Unit(ctx)
	if unit == "" {
		return nil, err
	}
	records, err := stall.Get(&j.guard, func() ([]record, error) {
		cmd := exec.CommandContext(ctx, j.Program,
			"--unit="+unit, "--reverse", "--all", "--output=json", "--output-fields=MESSAGE")
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return nil, err
		}
		records, enough := j.scan(out, end, maxAge, min(limit, maxJournalLines))
		if !enough {
			return records, cmd.Wait()
		}
		cancel()
		_ = cmd.Wait() // it was killed
		return records, nil
	})
	slices.Reverse(records)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the journal: %w", err)
	case len(records) == maxJournalLines && limit > maxJournalLines:
		return records, fmt.Errorf("only %d lines are read from the journal", maxJournalLines)
	}
	return records, nil
}

// scan reads entries, newest first, and reports whether it has stopped before their end.
func (j *readJournal) scan(from io.Reader, end, maxAge time.Duration, limit int) (records []record, enough bool) {
	thisBoot := strings.ReplaceAll(j.BootID, "-", "")
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, maxFile)
	for lines.Scan() {
		var e struct {
			Boot    string `json:"_BOOT_ID"`
			Uptime  int64  `json:"__MONOTONIC_TIMESTAMP,string"`
			Time    int64  `json:"__REALTIME_TIMESTAMP,string"`
			Message string `json:"MESSAGE"`
		}
		if json.Unmarshal(lines.Bytes(), &e) != nil { // a message that is not text
			continue
		}
		if e.Boot == thisBoot && e.Uptime >= end.Microseconds() {
			continue
		}
		if len(records) == limit || time.Since(time.UnixMicro(e.Time)) > maxAge {
			return records, true
		}
		text := e.Message[:min(len(e.Message), maxLine)]
		records = append(records, record{text: strings.ToValidUTF8(text, "?")})
	}
	return records, lines.Err() != nil
}
