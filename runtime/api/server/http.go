package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// routes serves HTTP. The routes in mux only read.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	reads := s.jsonReads()
	route(mux, "/v1/logs/{name}", s.serveLogs)
	route(mux, "/v1/logs/{kind}/{name}", s.serveLogs)
	route(mux, "/v1/images", reads.images)
	route(mux, "/v1/services/{name}/undo", reads.undo)
	s.health.routes(mux)
	s.metrics.addRoutes(mux)
	route(mux, "/debug/pprof/", s.pprof)
	objects := reads.objectRoutes(noSuchPath("/v1/KIND, /v1/KIND/NAME, /v1/logs/TASK, /healthz, /readyz and /metrics"))
	all := http.NewServeMux()
	all.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		// One ServeMux cannot have both /v1/logs/KIND/NAME and /v1/KIND/NAME/status.
		if _, pattern := mux.Handler(r); pattern != "" {
			readOnly(mux).ServeHTTP(w, r)
			return
		}
		objects.ServeHTTP(w, r)
	})
	nodeRoutes{s}.add(mux, all)
	reads.addRolloutRoutes(mux, all)
	return s.serveGitHooks(s.calls.auditRefusals(s.serveImages(s.calls.callers.authorizeHTTP(all))))
}

// serveGitHooks takes notifications of git servers, which have a secret of their own in place of a certificate.
func (s *Server) serveGitHooks(h http.Handler) http.Handler {
	if s.config.GitHook == nil {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, ok := strings.CutPrefix(r.URL.Path, "/hooks/git/")
		if !ok || r.Method != http.MethodPost {
			h.ServeHTTP(w, r)
			return
		}
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(answerTimeout))
		if err := s.config.GitHook(r.Context(), name, r.Header, r.Body); err != nil {
			writeError(w, err)
			return
		}
		writeJSON(w, http.StatusAccepted, map[string]string{"gitsource": name})
	})
}

// HealthHandler serves /healthz, /readyz and /metrics and nothing else, for a port that is open to anybody.
func (s *Server) HealthHandler() http.Handler {
	mux := http.NewServeMux()
	s.health.routes(mux)
	route(mux, "/", noSuchPath("/healthz, /readyz and /metrics"))
	return s.calls.recoverHTTP(readOnly(mux))
}

func (s readiness) routes(mux *http.ServeMux) {
	route(mux, "/healthz", healthz)
	route(mux, "/readyz", s.readyz)
	route(mux, "/metrics", s.serveMetrics)
}

// noSuchPath answers requests for other paths.
func noSuchPath(there string) func(http.ResponseWriter, *http.Request) error {
	return func(_ http.ResponseWriter, r *http.Request) error {
		return fmt.Errorf("%s: %w; the paths are %s", r.URL.Path, store.ErrNotFound, there)
	}
}

func route(mux *http.ServeMux, pattern string, h func(http.ResponseWriter, *http.Request) error) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		err := access.CallerOf(r.Context()).CheckRoute(pattern)
		if err == nil {
			err = h(w, r)
		}
		if err != nil {
			writeError(w, err)
		}
	})
}

func readOnly(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			h.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Allow", "GET, HEAD")
		writeJSON(w, http.StatusMethodNotAllowed, map[string]string{"error": "this route only reads; use GET"})
	})
}

// httpStatus maps gRPC codes to HTTP statuses.
var httpStatus = map[codes.Code]int{
	codes.InvalidArgument:    http.StatusBadRequest,
	codes.PermissionDenied:   http.StatusForbidden,
	codes.NotFound:           http.StatusNotFound,
	codes.Unimplemented:      http.StatusNotFound,
	codes.OutOfRange:         http.StatusGone,
	codes.Aborted:            http.StatusConflict,
	codes.AlreadyExists:      http.StatusConflict,
	codes.ResourceExhausted:  http.StatusInsufficientStorage,
	codes.FailedPrecondition: http.StatusServiceUnavailable,
	codes.Unavailable:        http.StatusServiceUnavailable,
	codes.DeadlineExceeded:   http.StatusGatewayTimeout,
	codes.Canceled:           http.StatusServiceUnavailable,
}

func writeError(w http.ResponseWriter, err error) {
	code, ok := httpStatus[status.Code(rpc.ToStatus(err))]
	if !ok {
		code = http.StatusInternalServerError
	}
	answer := errorJSON{Error: err.Error()}
	if special, ok := errors.AsType[httpError](err); ok {
		code, answer.Invalid = special.status, invalidObjects(err)
	}
	writeJSON(w, code, answer)
}

type errorJSON struct {
	Error   string        `json:"error"`
	Invalid []invalidJSON `json:"invalid,omitempty"`
}

// answerTimeout is how long a client may take to read an answer that is not a stream.
const answerTimeout = time.Minute

func writeJSON(w http.ResponseWriter, code int, v any) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout))
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client is gone
}

// jsonReads serves objects as JSON, and logs as text.
type jsonReads struct {
	kinds    meta.Kinds
	objects  *objects
	machines machines
	calls    interceptors
	bodies   bodyReader
}

func (s *Server) jsonReads() jsonReads {
	return jsonReads{kinds: s.config.Kinds, objects: s.objects, machines: s.machines, calls: s.calls, bodies: s.bodies}
}

// listJSON is the JSON of /v1/KIND.
type listJSON struct {
	Revision store.Revision    `json:"revision"`
	Items    []json.RawMessage `json:"items"`
}

func (s jsonReads) list(w http.ResponseWriter, r *http.Request) error {
	f, err := s.filter(r)
	if err != nil {
		return err
	}
	q := r.URL.Query()
	if on, err := parseFlag(q.Get("watch"), "watch"); err != nil {
		return err
	} else if on {
		return s.watch(w, r, f)
	}
	objects, rev, err := s.listDocuments(r.Context(), f)
	if err != nil {
		return err
	}
	out := listJSON{Revision: rev, Items: make([]json.RawMessage, len(objects))}
	for i, o := range objects {
		out.Items[i] = o.JSON
	}
	writeJSON(w, http.StatusOK, out)
	return nil
}

func (s jsonReads) filter(r *http.Request) (filter, error) {
	known := []string{"labelSelector", "watch", "after"}
	if err := onlyParams(r, known); err != nil {
		return filter{}, err
	}
	kind, declared, err := s.findKind(r.Context(), r.PathValue("kind"))
	if err != nil {
		return filter{}, err
	}
	f, err := newFilter(&rpc.Filter{Kinds: []string{cmp.Or(declared, kind)}, Labels: r.URL.Query().Get("labelSelector")})
	f.declared = declared
	return f, err
}

func (s jsonReads) get(w http.ResponseWriter, r *http.Request) error {
	if err := onlyParams(r, nil); err != nil {
		return err
	}
	kind, declared, err := s.findKind(r.Context(), r.PathValue("kind"))
	if err != nil {
		return err
	}
	view, err := s.objects.access.View(r.Context())
	if err != nil {
		return err
	}
	key := meta.Key{Kind: kind, Name: r.PathValue("name")}
	if declared != "" {
		key = meta.CustomKey(declared, key.Name)
	}
	o, err := view.Get(r.Context(), key)
	if err != nil {
		return err
	}
	if declared != "" {
		o = v1.Unwrap(o)
	}
	writeJSON(w, http.StatusOK, o)
	return nil
}

// onlyParams rejects unknown parameters, which would be ignored.
func onlyParams(r *http.Request, known []string) error {
	for _, name := range meta.SortedKeys(r.URL.Query()) {
		if len(known) == 0 {
			return rpc.Invalid("unknown parameter %q; this route has none", name)
		}
		if !slices.Contains(known, name) {
			return rpc.Invalid("unknown parameter %q; the parameters are: %s", name, strings.Join(known, ", "))
		}
	}
	return nil
}

func parseQuery(r *http.Request) (url.Values, error) {
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, rpc.Invalid("the parameters are not valid: %v", err)
	}
	return q, nil
}

func parseFlag(value, name string) (bool, error) {
	if value == "" {
		return false, nil
	}
	on, err := strconv.ParseBool(value)
	if err != nil {
		return false, rpc.Invalid("parameter %s: %q is neither true nor false", name, value)
	}
	return on, nil
}

func parseNumber(value, name string, missing int64) (int64, error) {
	if value == "" {
		return missing, nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return 0, rpc.Invalid("parameter %s: %q is not a number", name, value)
	}
	return n, nil
}

// parseTime parses a parameter in RFC 3339.
func parseTime(value, name string) (time.Time, error) {
	if value == "" {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339, value)
	if err != nil {
		return at, rpc.Invalid("parameter %s: %q is not a time like 2026-01-02T15:04:05Z", name, value)
	}
	return at, nil
}

func healthz(w http.ResponseWriter, _ *http.Request) error {
	_, err := w.Write([]byte("ok\n"))
	return ignore(err)
}

// readyz writes one line per check.
func (s readiness) readyz(w http.ResponseWriter, r *http.Request) error {
	checks, ok := s.run(r.Context())
	w.Header().Set("Content-Type", "application/x-ndjson")
	if !ok {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	enc := json.NewEncoder(w)
	for _, c := range checks {
		if err := enc.Encode(c); err != nil {
			return ignore(err)
		}
	}
	return nil
}

func (s readiness) serveMetrics(w http.ResponseWriter, r *http.Request) error {
	if s.metrics == nil {
		return notServed("metrics")
	}
	s.metrics.ServeHTTP(w, r)
	return nil
}

// ignore drops the error of writing to a client that is gone.
func ignore(error) error { return nil }

// webProtocols returns the protocols of connections that net/http serves. They are unencrypted, since connMux has ended TLS.
func webProtocols() *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP1(true)
	p.SetUnencryptedHTTP2(true)
	return p
}

// serveGRPC answers the gRPC calls of clients that use one HTTP/2 connection for these and for other requests.
func (s *Server) serveGRPC(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t := tlsConn(connOf(r))
		if t == nil || r.ProtoMajor != 2 || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			h.ServeHTTP(w, r)
			return
		}
		state := t.ConnectionState()
		r.TLS = &state // net/http does not see it behind connMux; gRPC finds the caller there
		if len(state.PeerCertificates) == 0 && s.calls.callers.ofRequest(r).Role == "" {
			// The limits of connections without a certificate apply only to gRPC's own transport.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(handshakeTimeout))
			s.anonymous.ServeHTTP(w, r)
			return
		}
		s.web.ServeHTTP(w, r)
	})
}
