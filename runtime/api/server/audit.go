package server

import (
	"errors"
	"net/http"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/audit"
)

// auditedStream shows its messages to the auditor.
type auditedStream struct {
	grpc.ServerStream
	call *audit.Call
}

// RecvMsg implements grpc.ServerStream.
func (s auditedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if message, ok := m.(proto.Message); ok && err == nil {
		s.call.Received(message)
	}
	return err
}

// SendMsg implements grpc.ServerStream.
func (s auditedStream) SendMsg(m any) error {
	if message, ok := m.(proto.Message); ok {
		s.call.Sent(message)
	}
	return s.ServerStream.SendMsg(m)
}

// auditRefusals records the refused requests that had a certificate or a password.
// The others are those of probes, and the first of every registry client.
func (s interceptors) auditRefusals(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(&refusalWriter{w, func() {
			c, err := s.callers.ofClient(r)
			if errors.Is(err, errNoPassword) {
				return
			}
			if err != nil { // a name with a wrong password proves nothing
				c = s.callers.ofRequest(r)
			}
			s.auditRefusal(c, r)
		}}, r)
	})
}

func (s interceptors) auditRefusal(c access.Caller, r *http.Request) {
	var details []string
	value := r.URL.Query().Get("dryRun")
	if isTrue, _ := strconv.ParseBool(value); isTrue || value == "All" {
		details = []string{audit.DryRun}
	}
	s.auditor.Refused(c, r.Method+" "+r.URL.Path, meta.Key{}, details...)
}

// refusalWriter is passed as a pointer, because runtime/trace compares its writers, and would panic at the function.
type refusalWriter struct {
	http.ResponseWriter
	onRefusal func()
}

// WriteHeader implements http.ResponseWriter.
func (w *refusalWriter) WriteHeader(status int) {
	if status == http.StatusForbidden || status == http.StatusUnauthorized {
		w.onRefusal()
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w *refusalWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
