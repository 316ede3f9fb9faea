package embedded

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/go-logr/logr"
	"github.com/sirupsen/logrus"
)

// forwardLogs sends containerd's warnings and errors to log. containerd has one logger for the whole process.
func forwardLogs(log logr.Logger) {
	l := logrus.StandardLogger()
	l.SetOutput(io.Discard)
	l.SetLevel(logrus.WarnLevel)
	l.ReplaceHooks(logrus.LevelHooks{})
	l.AddHook(&logHook{log.WithName("containerd")})
}

type logHook struct{ log logr.Logger }

func (h *logHook) Levels() []logrus.Level { return logrus.AllLevels[:logrus.WarnLevel+1] }

// Fire forwards an entry. Warnings and expected errors are only for those who look for a bug in warren.
func (h *logHook) Fire(e *logrus.Entry) error {
	values := make([]any, 0, 2*len(e.Data)+2)
	values = append(values, "text", e.Message)
	var cause error
	for k, v := range e.Data {
		if err, ok := v.(error); ok && k == logrus.ErrorKey {
			cause = err
			continue
		}
		values = append(values, k, fmt.Sprint(v))
	}
	if e.Level <= logrus.ErrorLevel && !isExpected(e.Message, cause) {
		h.log.Error(cause, "containerd reports an error", values...)
		return nil
	}
	if cause != nil {
		values = append(values, "error", cause.Error())
	}
	h.log.V(1).Info("containerd warns", values...)
	return nil
}

// isExpected reports whether an error follows from a killed process, ours or a shim. The host finds and repairs what it is about.
func isExpected(text string, cause error) bool {
	for _, prefix := range []string{
		"failed to load shim ", "failed to delete dead shim", "ttrpc: received message on inactive stream",
		"failed sending message on channel", "copy shim log", "failed to delete task",
	} {
		if strings.HasPrefix(text, prefix) {
			return true
		}
	}
	return cause != nil && (errdefs.IsNotFound(cause) || errdefs.IsNotFound(errgrpc.ToNative(cause)) || errors.Is(cause, os.ErrClosed))
}
