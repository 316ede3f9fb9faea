package etcd

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/go-logr/logr"
	"go.uber.org/zap/zapcore"

	"warren.io/warren/apis/meta"
)

// zapCore passes etcd's warnings and errors on to a logr.Logger. The rest is dropped, since etcd logs much about itself.
type zapCore struct {
	log    logr.Logger
	server *instance
	fields []zapcore.Field
}

// Enabled implements zapcore.Core.
func (c *zapCore) Enabled(l zapcore.Level) bool { return l >= zapcore.WarnLevel }

// With implements zapcore.Core.
func (c *zapCore) With(fields []zapcore.Field) zapcore.Core {
	all := append(append([]zapcore.Field(nil), c.fields...), fields...)
	return &zapCore{c.log, c.server, all}
}

// Check implements zapcore.Core.
func (c *zapCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return ce.AddCore(e, c)
	}
	return ce
}

// Write implements zapcore.Core. While the member closes, warnings mean only that.
func (c *zapCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	if c.server.err() != nil && e.Level < zapcore.DPanicLevel {
		return nil
	}
	values, err := keysAndValues(append(append([]zapcore.Field(nil), c.fields...), fields...))
	if err != nil && e.Level == zapcore.WarnLevel {
		values = append(values, "cause", err.Error())
	}
	switch {
	case isIgnored(e.Message):
		c.log.V(1).Info(e.Message, values...)
	case e.Level == zapcore.WarnLevel:
		c.log.Info(e.Message, values...)
	default:
		c.log.Error(err, e.Message, values...)
	}
	return nil
}

// ignoredMessages are prefixes of warnings that nobody needs: at a start, that the first entries or the first snapshot are not there yet;
// later, each connection to each member that is away. The loss of a majority is reported elsewhere.
var ignoredMessages = []string{
	"Failed to detect schema version", "failed to update storage version", "Failed to detect storage schema version",
	"lost TCP streaming connection", "closed TCP streaming connection", "established TCP streaming connection",
	"peer became inactive", "prober detected unhealthy status", "prober found high clock drift",
	"failed to reach the peer URL", "failed to get version", "failed to send out heartbeat", "failed to find remote peer",
	"waiting for ReadIndex response", "ignored out-of-date read index", "failed to publish local member",
	"rejecting promote learner", "failed to promote a member", "leader failed to send out heartbeat",
	"failed to get hashKV", "failed hash kv request", "cannot fetch hash from", "found different compact revision",
	"stopped publish", "dropped internal Raft message", "timed out waiting for read index response",
	"ignored streaming request; ID mismatch",
	"data-dir used by this member must be removed", // the node reports why a member has ended, and what becomes of its files
}

func isIgnored(message string) bool {
	return slices.ContainsFunc(ignoredMessages, func(p string) bool { return strings.HasPrefix(message, p) })
}

// Sync implements zapcore.Core.
func (c *zapCore) Sync() error { return nil }

// keysAndValues converts fields, and returns the error among them.
func keysAndValues(fields []zapcore.Field) ([]any, error) {
	enc := zapcore.NewMapObjectEncoder()
	var cause error
	for _, f := range fields {
		if err, ok := f.Interface.(error); ok && f.Type == zapcore.ErrorType {
			cause = err
			continue
		}
		f.AddTo(enc)
	}
	var out []any
	for _, k := range meta.SortedKeys(enc.Fields) {
		out = append(out, k, enc.Fields[k])
	}
	return out, cause
}

// fatalHook runs where etcd would end the process: the member breaks, and the goroutine that cannot continue ends.
type fatalHook struct{ *instance }

// OnWrite implements zapcore.CheckWriteHook.
func (l *fatalHook) OnWrite(ce *zapcore.CheckedEntry, fields []zapcore.Field) {
	_, cause := keysAndValues(fields)
	if cause == nil {
		cause = errors.New("no cause given")
	}
	if strings.HasPrefix(ce.Message, lostTailMessage) {
		cause = errors.Join(ErrCorrupt, markDamaged(l.config.DataDir))
	}
	if strings.HasSuffix(ce.Message, "member unknown") { // the database is of another member than the WAL
		cause = ErrCorrupt
	}
	l.config.renameNextSegment(keptSegment)
	l.stop(fmt.Errorf("%w: etcd: %s: %w", ErrBroken, ce.Message, cause))
	runtime.Goexit()
}
