package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/internal/chans"
)

type record struct {
	at   time.Duration // the uptime; 0 for a line from the journal
	text string
}

// parseRecord skips what a failed write has left.
func parseRecord(data string) (records []record) {
	for line := range strings.Lines(data) {
		line, complete := strings.CutSuffix(line, "\n")
		stamp, text, found := strings.Cut(line, " ")
		if at, err := strconv.ParseInt(stamp, 10, 64); err == nil && found && complete {
			records = append(records, record{time.Duration(at), strings.ToValidUTF8(text, "?")})
		}
	}
	return records
}

// Read sends the lines that a request selects. The first message may have none.
func (l *NodeLog) Read(ctx context.Context, q *rpc.NodeLogRequest, send func(*rpc.NodeLogResponse) error) error {
	r := &reader{log: l}
	defer r.close()
	if stamp, sameBoot := strings.CutPrefix(q.GetAfter(), l.boot+"/"); sameBoot {
		at, err := strconv.ParseInt(stamp, 10, 64)
		if err != nil {
			return rpc.Invalid("%.80q is not a cursor of this log", q.GetAfter())
		}
		r.position = time.Duration(at)
	}
	records, changed, err := r.next()
	if err != nil {
		return err
	}
	records = r.selectFrom(ctx, records, q)
	for {
		if err := r.send(records, send); err != nil || !q.GetFollow() {
			return err
		}
		if !chans.Wait(ctx, changed) {
			return context.Cause(ctx)
		}
		if records, changed, err = r.next(); err != nil {
			return err
		}
	}
}

// reader is one pass through the log.
type reader struct {
	log      *NodeLog
	file     *os.File      // the current one, read to its end
	position time.Duration // of the last record that was read
	notices  []string      // for the next message
}

func (r *reader) close() {
	if r.file != nil {
		_ = r.file.Close()
		r.file = nil
	}
}

// next returns the records after the position, and a channel that is closed when there are more.
func (r *reader) next() ([]record, <-chan struct{}, error) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil {
		r.notices = append(r.notices, "new lines are missing: "+l.failure.Error())
	}
	continues := r.hasCurrentFile()
	data, err := r.readFiles(continues)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	records := parseRecord(string(data))
	if len(records) == 0 {
		return nil, l.changed.Next(), nil
	}
	if !continues && r.position > 0 && records[0].at > r.position {
		r.notices = append(r.notices, "lines may be missing here: the node no longer has them")
	}
	seen := r.position
	r.position = max(seen, records[len(records)-1].at)
	return slices.DeleteFunc(records, func(x record) bool { return x.at <= seen }), l.changed.Next(), nil
}

func (r *reader) hasCurrentFile() bool {
	open, err := r.file.Stat() // fails for nil
	if err != nil {
		return false
	}
	current, err := os.Stat(r.log.current())
	return err == nil && os.SameFile(open, current)
}

func (r *reader) readFiles(continues bool) ([]byte, error) {
	if continues {
		return io.ReadAll(r.file)
	}
	r.close()
	previous, err := os.ReadFile(r.log.previous())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if r.file, err = os.Open(r.log.current()); err != nil {
		return previous, err
	}
	current, err := io.ReadAll(r.file)
	return append(previous, current...), err
}

// selectFrom applies the limits of a request, and asks the journal if they reach further back than the files.
func (r *reader) selectFrom(ctx context.Context, records []record, q *rpc.NodeLogRequest) []record {
	tail := math.MaxInt
	if q.Tail != nil && q.GetTail() >= 0 {
		tail = int(q.GetTail())
	}
	now, maxAge := uptime(), maxAgeOf(q)
	first := now
	if len(records) > 0 {
		first = records[0].at
	}
	records = slices.DeleteFunc(records, func(x record) bool { return now-x.at > maxAge })
	if len(records) >= tail {
		return records[len(records)-tail:]
	}
	if r.log.Journal == nil || q.GetAfter() != "" || now-first > maxAge {
		return records
	}
	earlier, err := r.log.Journal.before(ctx, first, maxAge, tail-len(records))
	if err != nil {
		r.notices = append(r.notices, "earlier lines are missing: "+err.Error())
	}
	return append(earlier, records...)
}

func maxAgeOf(q *rpc.NodeLogRequest) time.Duration {
	age := time.Duration(math.MaxInt64)
	if q.GetMaxAge() > 0 {
		age = time.Duration(q.GetMaxAge())
	}
	if q.GetSince() > 0 {
		age = min(age, time.Since(time.Unix(0, q.GetSince())))
	}
	return age
}

// send sends at least one message.
func (r *reader) send(records []record, send func(*rpc.NodeLogResponse) error) error {
	m := &rpc.NodeLogResponse{Notice: strings.ToValidUTF8(strings.Join(r.notices, "; "), "?")}
	r.notices = nil
	size := 0
	for _, x := range records {
		m.Lines = append(m.Lines, x.text)
		size += len(x.text)
		if size < rpc.ChunkSize-maxLine {
			continue
		}
		m.Cursor = r.cursor(x.at)
		if err := send(m); err != nil {
			return err
		}
		m, size = &rpc.NodeLogResponse{}, 0
	}
	m.Cursor = r.cursor(r.position)
	return send(m)
}

func (r *reader) cursor(at time.Duration) string { return fmt.Sprintf("%s/%d", r.log.boot, at) }
