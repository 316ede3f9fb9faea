package readiness

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	v1 "warren.io/warren/apis/v1"
)

// Limits of what is read of an answer: a task may send anything.
const (
	mostHeader = 64 << 10
	mostBody   = 10 << 10
	mostText   = 200
)

// asker goes straight to the task: without a proxy, over a new connection each time, and without following redirects.
var asker = http.Client{
	Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: mostHeader,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, // no certificate names the address of a task
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// Task is the task to check.
type Task struct {
	Address netip.Addr
	// Exec runs a command in the task, and returns its exit code and the end of its output. ErrUnsure is not the fault of the task.
	Exec func(ctx context.Context, command []string) (code int, said string, err error)
	// FrozenSince reports whether the node has frozen the task at any time since then. It may be nil.
	FrozenSince func(time.Time) bool
	// Warn posts an event about the task. It may be nil.
	Warn func(reason, message string)
}

// ErrUnsure means that a check could not be run.
var ErrUnsure = errors.New("the check could not be run")

// ask runs one check and returns the problem, "" if there is none. Equal problems have equal texts. sure is false if the check could not be run.
func (t Task) ask(ctx context.Context, c v1.Readiness) (problem string, sure bool) {
	began := time.Now()
	problem, sure = t.check(ctx, c)
	if problem != "" && t.FrozenSince != nil && t.FrozenSince(began) {
		return problem, false
	}
	return problem, sure
}

func (t Task) check(ctx context.Context, c v1.Readiness) (problem string, sure bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(*c.Timeout))
	defer cancel()
	sure = true
	switch {
	case c.HTTP != nil:
		problem = get(ctx, c, t.Address)
	case c.GRPC != nil:
		problem = call(ctx, c, t.Address)
	case c.Exec != nil:
		problem, sure = t.run(ctx, c)
	default:
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", at(t.Address, c.TCP.Port)); err != nil {
			problem = words(err, c)
		} else {
			_ = conn.Close()
		}
	}
	if problem != "" {
		problem = c.Description() + ": " + problem
	}
	return problem, sure
}

func at(address netip.Addr, port int) string {
	return net.JoinHostPort(address.String(), strconv.Itoa(port))
}

// run returns the last line that a failing command wrote, which most likely says why.
func (t Task) run(ctx context.Context, c v1.Readiness) (problem string, sure bool) {
	code, said, err := t.Exec(ctx, c.Exec.Command)
	switch {
	case err != nil:
		return words(err, c), !errors.Is(err, ErrUnsure)
	case code == 0:
		return "", true
	}
	lines := strings.Split(strings.TrimSpace(strings.ToValidUTF8(said, "")), "\n")
	if last := lines[len(lines)-1]; last != "" {
		return fmt.Sprintf("exit code %d: %s", code, last[:min(len(last), mostText)]), true
	}
	return fmt.Sprintf("exit code %d", code), true
}

// call asks a gRPC server for its health, over a connection of its own.
func call(ctx context.Context, c v1.Readiness, address netip.Addr) string {
	conn, err := grpc.NewClient("passthrough:///"+at(address, c.GRPC.Port), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(mostBody)))
	if err != nil {
		return words(err, c)
	}
	defer func() { _ = conn.Close() }()
	answer, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{Service: c.GRPC.Service}, grpc.WaitForReady(true))
	switch status.Code(err) {
	case codes.OK:
		if s := answer.GetStatus(); s != grpc_health_v1.HealthCheckResponse_SERVING {
			return s.String()
		}
		return ""
	case codes.DeadlineExceeded:
		return words(context.DeadlineExceeded, c)
	case codes.Unimplemented:
		return "the server does not answer grpc.health.v1.Health"
	case codes.NotFound:
		return fmt.Sprintf("the server does not know the service %q", c.GRPC.Service)
	}
	return words(errors.New(status.Convert(err).Message()), c)
}

func get(ctx context.Context, c v1.Readiness, address netip.Addr) string {
	scheme := "http://"
	if c.HTTP.TLS {
		scheme = "https://"
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+at(address, c.HTTP.Port)+c.HTTP.Path, nil)
	if err != nil {
		return words(err, c)
	}
	r.Header.Set("User-Agent", "warren-readiness")
	if c.HTTP.Headers != nil {
		for name, value := range *c.HTTP.Headers {
			r.Header.Set(name, value)
		}
		r.Host = r.Header.Get("Host")
	}
	answer, err := asker.Do(r)
	if err != nil {
		return words(err, c)
	}
	defer answer.Body.Close()
	_, _ = io.CopyN(io.Discard, answer.Body, mostBody) // otherwise the task would see an error when it writes
	if answer.StatusCode >= 200 && answer.StatusCode < 400 {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", answer.StatusCode, http.StatusText(answer.StatusCode)))
}

// words leaves out what differs at each try, like the port of this end.
func words(err error, c v1.Readiness) string {
	var number syscall.Errno
	var outer *url.Error
	var inner *net.OpError
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Sprintf("no answer within %s", c.Timeout)
	case errors.As(err, &number):
		return number.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the connection was closed without an answer"
	case errors.As(err, &inner):
		err = inner.Err
	case errors.As(err, &outer):
		err = outer.Err
	}
	text := strings.ToValidUTF8(err.Error(), "")
	return text[:min(len(text), mostText)]
}
