package v1

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"warren.io/warren/apis/meta"
)

// Readiness is a health check of a task. The task's node runs it, even while disconnected. Exactly one of http, tcp, grpc, exec and image must
// be set.
type Readiness struct {
	// HTTP sends a GET request. Status codes from 200 to 399 pass.
	HTTP *HTTPCheck `json:"http,omitempty" project:"confined"`
	// TCP opens a connection and closes it.
	TCP *TCPCheck `json:"tcp,omitempty" project:"confined"`
	// GRPC uses the gRPC health checking protocol. The status SERVING passes.
	GRPC *GRPCCheck `json:"grpc,omitempty" project:"confined"`
	// Exec runs a command in the task. Exit code 0 passes.
	Exec *ExecCheck `json:"exec,omitempty" project:"confined"`
	// Image runs the HEALTHCHECK of the image, with the image's timing except where it is set here.
	Image bool `json:"image,omitempty" project:"confined"`
	// Interval is the time between two checks. Checks are more frequent until the first one passes. Default 5s.
	Interval *meta.Duration `json:"interval,omitempty" project:"confined"`
	// Timeout is how long one check may take. Default 2s.
	Timeout *meta.Duration `json:"timeout,omitempty" project:"confined"`
	// Retries is how many checks in a row must fail before a healthy task counts as failing. Default 3.
	Retries int `json:"retries,omitempty" project:"confined"`
	// StartPeriod is the time after the start of a task during which failed checks do not count. Default 30s, and 5m for startup.
	StartPeriod *meta.Duration `json:"startPeriod,omitempty" project:"confined"`
}

// HTTPCheck is a GET request.
type HTTPCheck struct {
	// Path is the requested path. Default /.
	Path string `json:"path,omitempty" project:"confined"`
	// Port is the port of the task, 1 to 65535.
	Port int `json:"port" project:"confined"`
	// Headers are additional request headers, such as Host: shop.example.org.
	Headers *HTTPHeaders `json:"headers,omitempty" project:"confined"`
	// TLS uses HTTPS. The certificate is not verified.
	TLS bool `json:"tls,omitempty" project:"confined"`
}

// HTTPHeaders are the values of headers by name.
type HTTPHeaders map[string]string

var headerName = meta.Pattern("^[-A-Za-z0-9!#$%&'*+.^_`|~]+$")

func (h *HTTPHeaders) validate(p *meta.Problems, at string) {
	if h == nil {
		return
	}
	size := 0
	for _, name := range meta.SortedKeys(*h) {
		value := (*h)[name]
		if size += len(name) + len(value); !headerName().MatchString(name) || strings.ContainsFunc(value, unicode.IsControl) {
			p.Add(at+"."+name, "is not a valid header; a name is like X-Probe, and a value is one line")
		}
	}
	if size > MaxCheckPath {
		p.Add(at, "are %d characters long; at most %d are allowed", size, MaxCheckPath)
	}
}

// TCPCheck is a connection.
type TCPCheck struct {
	// Port is the port of the task, 1 to 65535.
	Port int `json:"port" project:"confined"`
}

// GRPCCheck calls grpc.health.v1.Health/Check.
type GRPCCheck struct {
	// Port is the port of the task, 1 to 65535.
	Port int `json:"port" project:"confined"`
	// Service is the name of the gRPC service to check. Default: the whole server.
	Service string `json:"service,omitempty" project:"confined"`
}

// ExecCheck is a command.
type ExecCheck struct {
	// Command is the program and its arguments. No shell is involved unless you name one: [sh, -c, "test -e /ready"].
	Command []string `json:"command" project:"confined"`
}

// Limits of checks.
const (
	MaxCheckCommand  = 3000 // bytes
	MinCheckInterval = meta.Duration(100 * time.Millisecond)
	MaxCheckPath     = 1024 // characters
)

// Default sets the defaults. Those of an image's own check are only known on the node.
func (r *Readiness) Default() { r.defaults(30 * time.Second) }

func (r *Readiness) defaults(start time.Duration) {
	if r == nil {
		return
	}
	if r.HTTP != nil && r.HTTP.Path == "" {
		r.HTTP.Path = "/"
	}
	if r.Image {
		return
	}
	if r.Interval == nil {
		r.Interval = duration(5 * time.Second)
	}
	if r.Timeout == nil {
		r.Timeout = duration(2 * time.Second)
	}
	if r.Retries == 0 {
		r.Retries = 3
	}
	if r.StartPeriod == nil {
		r.StartPeriod = duration(start)
	}
}

// Description returns what is checked: GET /healthz on port 8080.
func (r *Readiness) Description() string {
	switch {
	case r.HTTP != nil:
		return fmt.Sprintf("GET %s on port %d", r.HTTP.Path, r.HTTP.Port)
	case r.GRPC != nil:
		return fmt.Sprintf("gRPC health on port %d", r.GRPC.Port)
	case r.Exec != nil:
		return strings.Join(r.Exec.Command, " ")
	case r.Image:
		return "the image's own check"
	}
	return fmt.Sprintf("TCP port %d", r.TCP.Port)
}

// Validate checks the fields.
func (r *Readiness) Validate(p *meta.Problems, at string) {
	if r == nil {
		return
	}
	ways := 0
	for _, given := range []bool{r.HTTP != nil, r.TCP != nil, r.GRPC != nil, r.Exec != nil, r.Image} {
		if given {
			ways++
		}
	}
	switch {
	case ways != 1:
		p.Add(at, "needs exactly one of http, tcp, grpc, exec and image")
	case r.HTTP != nil:
		checkPort(p, at+".http.port", r.HTTP.Port)
		r.HTTP.Headers.validate(p, at+".http.headers")
		if !strings.HasPrefix(r.HTTP.Path, "/") || strings.ContainsAny(r.HTTP.Path, " \r\n\x00") {
			p.Add(at+".http.path", "%q is not a valid path; it must begin with '/' and contain no spaces", r.HTTP.Path)
		} else if len(r.HTTP.Path) > MaxCheckPath {
			p.Add(at+".http.path", "is %d characters long; at most %d are allowed", len(r.HTTP.Path), MaxCheckPath)
		}
	case r.GRPC != nil:
		checkPort(p, at+".grpc.port", r.GRPC.Port)
	case r.Exec != nil:
		r.Exec.validate(p, at+".exec.command")
	case r.TCP != nil:
		checkPort(p, at+".tcp.port", r.TCP.Port)
	}
	r.checkTimes(p, at)
}

func (e *ExecCheck) validate(p *meta.Problems, at string) {
	size := 0
	for _, word := range e.Command {
		size += len(word) + 1
		if strings.ContainsRune(word, 0) {
			p.Add(at, "contains a zero byte")
		}
	}
	switch {
	case len(e.Command) == 0 || e.Command[0] == "":
		p.Add(at, "is required: a program and its arguments, like [pg_isready, -q]")
	case size > MaxCheckCommand:
		p.Add(at, "is %d bytes long; at most %d are allowed; put it into a file of the image or a Config", size, MaxCheckCommand)
	}
}

func (r *Readiness) checkTimes(p *meta.Problems, at string) {
	if r.Interval != nil && *r.Interval < MinCheckInterval {
		p.Add(at+".interval", "%s is too short; at least %s", *r.Interval, MinCheckInterval)
	}
	if r.Timeout != nil && *r.Timeout <= 0 {
		p.Add(at+".timeout", "%s is too short; write a time like 2s", *r.Timeout)
	}
	if r.StartPeriod != nil && *r.StartPeriod < 0 {
		p.Add(at+".startPeriod", "%s is negative", *r.StartPeriod)
	}
	if r.Retries < 1 && !r.Image || r.Retries < 0 {
		p.Add(at+".retries", "%d is out of range; write a number from 1", r.Retries)
	}
}

// Checks returns the checks of a task by the names of their fields.
func (t *TaskTemplate) Checks() map[string]*Readiness {
	out := map[string]*Readiness{}
	for name, c := range map[string]*Readiness{"startup": t.Startup, "readiness": t.Readiness, "liveness": t.Liveness} {
		if c != nil {
			out[name] = c
		}
	}
	return out
}

// HasExecChecks reports whether a check runs a command in the task.
func (t *TaskTemplate) HasExecChecks() bool {
	for _, c := range t.Checks() {
		if c.Exec != nil || c.Image {
			return true
		}
	}
	return false
}

// MaxRetries is the most retries of a check that a Compose file or an image gets.
const MaxRetries = 100
