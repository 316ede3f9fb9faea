package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/store"
)

// ErrUnavailable means that nobody answers, or that the store does not.
var ErrUnavailable = store.ErrUnavailable

// unreachable is an ErrUnavailable with a text for people.
type unreachable struct {
	text  string
	cause error
}

func (e *unreachable) Error() string { return e.text }

func (e *unreachable) Unwrap() []error {
	if errors.Is(e.cause, io.EOF) { // which would pass for the end of an answer
		return []error{ErrUnavailable, io.ErrUnexpectedEOF}
	}
	return []error{ErrUnavailable, e.cause}
}

// IsUnreachable reports whether a call was not answered at all, as opposed to the answer of a node that another one does not answer.
func IsUnreachable(err error) bool { return errors.As(err, new(*unreachable)) }

// explain turns the error of a call into one that says what happened: the error of the other side, or what is wrong with the connection.
// It leaves its own results as they are.
func (c *Conn) explain(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, ErrTooOld) {
		return err
	}
	if theirs, ok := rpc.FromStatus(err); ok {
		return theirs
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if all := (*unreachable)(nil); errors.As(err, &all) {
		return all
	}
	switch status.Code(err) {
	case codes.Unavailable:
		return c.unreachable(err)
	case codes.ResourceExhausted:
		return fmt.Errorf("%s: %w", status.Convert(err).Message(), store.ErrTooLarge)
	case codes.Unimplemented:
		return fmt.Errorf("%s is not this version of warren (%s): %w", c.target, status.Convert(err).Message(), rpc.ErrNotServed)
	case codes.Canceled:
		return &unreachable{text: fmt.Sprintf("the connection to warren at %s was closed", c.target), cause: err}
	case codes.DeadlineExceeded:
		return fmt.Errorf("warren at %s did not answer in time: %w", c.target, context.DeadlineExceeded)
	}
	if errors.Is(err, io.EOF) {
		return c.unreachable(err)
	}
	if s, ok := status.FromError(err); ok {
		return fmt.Errorf("call warren at %s: %s: %s", c.target, s.Code(), s.Message())
	}
	return err
}

func (c *Conn) unreachable(err error) error {
	cause := err
	if p := c.dialError.Load(); p != nil {
		cause = *p
	}
	if refusal, ok := errors.AsType[siteError](cause); ok {
		if refusal.IsRevoked() {
			return cause
		}
		return &unreachable{text: cause.Error(), cause: cause}
	}
	byProxy := ""
	if both := (*dial.Error)(nil); errors.As(cause, &both) {
		cause, byProxy = both.Direct, "; "+both.Proxy.Error()
	}
	text := fmt.Sprintf("cannot reach warren at %s: ", c.target)
	means, class := explainDialError(cause.Error())
	if why := c.whyDistrusted(); why != "" {
		means, class = why, ErrCertificate
	}
	if errors.Is(class, ErrCertificate) && strings.HasPrefix(c.target, "unix:") { // which needs no keys
		return &unreachable{text: fmt.Sprintf("lost the connection to warren at %s: the process has exited", c.target), cause: err}
	}
	if class != nil {
		cause = errors.Join(class, cause)
	}
	switch {
	case errors.Is(cause, fs.ErrNotExist), errors.Is(cause, syscall.ENOTDIR):
		text += "is it running? there is no such socket"
	case errors.Is(cause, syscall.ECONNREFUSED):
		text += "is it running? nothing is listening there"
	case errors.Is(cause, fs.ErrPermission):
		text += "permission denied; run this as root or as a member of the group warren"
	case means != "":
		text += means
	case c.dialError.Load() != nil:
		text += cause.Error()
	default:
		text = fmt.Sprintf("lost the connection to warren at %s: %s", c.target, rootMessage(status.Convert(err).Message()))
	}
	return &unreachable{text: text + byProxy, cause: cause}
}

// ErrCertificate means that the keys of the two sides do not match.
var ErrCertificate = errors.New("the keys do not match")

// ErrNoAnswer means that the other side is there but does not answer.
var ErrNoAnswer = errors.New("it does not answer")

// dialErrors are errors of the libraries below, with what they mean to people.
var dialErrors = []struct {
	says, means string
	class       error // may be nil
}{
	{"signed by unknown authority", "its certificate is from a different cluster than the keys", ErrCertificate},
	{"certificate has expired or is not yet valid", "its certificate is not valid at this time; is the clock right on both sides?", ErrCertificate},
	{"certificate is valid for", "its certificate is not for this name or address", ErrCertificate},
	{"certificate is not valid for any names", "its certificate is not for this name or address", ErrCertificate},
	{"does not look like a TLS handshake", "it does not use keys; is it another program, or the metrics port?", nil},
	{"remote error: tls: expired certificate", "it says that the keys have expired; is the clock right on both sides?", ErrCertificate},
	{"remote error: tls", "it does not accept the keys", ErrCertificate},
	{"error reading from server: ", "", nil}, // in the middle of a call
	{"broken pipe", "it closed the connection at once; does it require keys?", ErrCertificate},
	{"connection reset by peer", "it closed the connection at once; does it require keys?", ErrCertificate},
	{"server preface: EOF", "it closed the connection at once; does it require keys?", ErrCertificate},
	{"server preface: http2", "the server at that address is not warren", nil},
	{"network is unreachable", "no route to that address from here", nil},
	{"no route to host", "no route to that address from here", nil},
	{"no such host", "no host has that name", nil},
	{"i/o timeout", "it does not answer", ErrNoAnswer},
	{"deadline exceeded", "it does not answer", ErrNoAnswer},
	{"server preface: raw-read", "it does not answer", ErrNoAnswer}, // we hung up after a while
}

// explainDialError returns what an error means, "" if it is not known.
func explainDialError(text string) (means string, class error) {
	for _, r := range dialErrors {
		if strings.Contains(text, r.says) {
			return r.means, r.class
		}
	}
	return "", nil
}

// rootMessage returns the original message, without what libraries have added.
func rootMessage(text string) string {
	if i := strings.LastIndex(text, `desc = "`); i >= 0 {
		text = strings.TrimSuffix(text[i+len(`desc = "`):], `"`)
	}
	return strings.TrimPrefix(text, "transport: ")
}
