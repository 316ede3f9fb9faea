// Package dockerapi serves the reading part of Docker's Engine API, with the tasks of the cluster as its containers.
// It decides no access: all that it shows comes from the caller's own view of the store.
package dockerapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/common"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store"
)

// API is the handler for all connections of a server. Create one with New.
type API struct {
	cluster server.DockerCluster
	routes  *http.ServeMux
	index   index
	sampler sampler
	limits  limits
}

type handler func(*response, *http.Request) error

// New returns the API of a cluster. It costs nothing until it is used.
func New(c server.DockerCluster) *API {
	a := &API{cluster: c, routes: http.NewServeMux(), index: index{store: c.Store}, sampler: sampler{read: c.Usage}, limits: newLimits()}
	inTurn := a.limits.inTurn
	for pattern, serve := range map[string]handler{
		"/_ping": ping, "/version": a.version, "/info": inTurn(a.info), "/events": a.events,
		"/containers/json": inTurn(a.list), "/containers/{ref}/json": a.inspect,
		"/containers/{ref}/logs": a.logs, "/containers/{ref}/stats": a.stats,
		"/networks": inTurn(a.listNetworks), "/networks/{$}": inTurn(a.listNetworks), "/networks/{ref}": inTurn(a.inspectNetwork),
		"/": notServed,
	} {
		a.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			out := &response{ResponseWriter: w}
			if err := serve(out, r); err != nil {
				out.fail(r.Context(), err)
			}
		})
	}
	return a
}

// connection is what the requests of one connection share. They come one after the other.
type connection struct {
	listed  *catalog // by the last list, or nil
	release func()   // frees the room that listed has among the remembered lists
}

// takeList returns the last list, or nil, and forgets it.
func (c *connection) takeList() (list *catalog) {
	if list, c.listed = c.listed, nil; list != nil {
		c.release()
	}
	return list
}

type connectionKey struct{}

// ForConnection returns the handler for one connection of one caller, on which events continue from the last list.
func (a *API) ForConnection() http.Handler {
	c := &connection{}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), connectionKey{}, c)))
	})
}

func connectionOf(r *http.Request) *connection {
	if c, ok := r.Context().Value(connectionKey{}).(*connection); ok {
		return c
	}
	return &connection{}
}

// The versions that the API announces. Clients choose one of them, and get the same answers for all.
const minVersion, maxVersion = "1.24", "1.52"

var versionPrefix = meta.Pattern(`^/v[0-9]+\.[0-9]+`)

func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Api-Version", maxVersion)
	w.Header().Set("Ostype", "linux")
	r.URL.Path, r.URL.RawPath = versionPrefix().ReplaceAllString(r.URL.Path, ""), ""
	err := a.cluster.Authorize(r.Context())
	if isRead := r.Method == http.MethodGet || r.Method == http.MethodHead; err == nil && !isRead {
		err = fmt.Errorf("%w: Warren's Docker socket is read-only, and refuses %s %s; make changes with warrenctl",
			store.ErrForbidden, r.Method, r.URL.Path)
	}
	// Proxies drop their routes when a list or an inspect fails, and keep them while they wait.
	if isListOrInspect := path.Base(r.URL.Path) == "json"; isListOrInspect && errors.Is(err, store.ErrUnavailable) {
		<-r.Context().Done()
	}
	if err != nil {
		(&response{ResponseWriter: w}).fail(r.Context(), err)
		return
	}
	a.routes.ServeHTTP(w, r)
}

// notFound is an error with the status 404, in the words that clients know from Docker.
type notFound string

func (e notFound) Error() string { return string(e) }

func notServed(_ *response, r *http.Request) error {
	return notFound(fmt.Sprintf("Warren's Docker socket does not serve %s; it has version, info, events, networks, "+
		"and the list, details, logs and stats of containers", r.URL.Path))
}

// response is the answer to a request, which may be a stream.
type response struct {
	http.ResponseWriter
	hasBegun bool
	hasTurn  bool // others may wait for it
}

func (w *response) Write(p []byte) (written int, _ error) {
	for piece := range slices.Chunk(p, pieceSize) {
		w.prepareWrite()
		n, err := w.ResponseWriter.Write(piece)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (w *response) prepareWrite() {
	w.hasBegun = true
	if w.hasTurn {
		w.setDeadline(time.Now().Add(pieceTimeout))
	}
}

func (w *response) setDeadline(t time.Time) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(t) // only a closed connection refuses
}

// flush sends what was written, or else the header: clients wait for that before they read a stream.
func (w *response) flush() error {
	w.prepareWrite()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func writeJSON[T any](w *response, value T) error {
	w.Header().Set("Content-Type", "application/json")
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(value)
}

// fail reports an error. A stream that has begun is cut off, so that it does not look complete. A request
// whose connection is ending gets no answer, so that the client repeats it on a new one.
func (w *response) fail(ctx context.Context, err error) {
	if w.hasBegun {
		_ = w.flush()
	}
	if w.hasBegun || ctx.Err() != nil {
		w.setDeadline(time.Unix(1, 0))
		return
	}
	status := http.StatusInternalServerError
	switch {
	case errors.As(err, new(notFound)):
		status = http.StatusNotFound
	case errors.Is(err, rpc.ErrInvalid):
		status = http.StatusBadRequest
	case errors.Is(err, store.ErrForbidden):
		status = http.StatusForbidden
	case errors.Is(err, store.ErrUnavailable):
		status = http.StatusServiceUnavailable
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = writeJSON(w, common.ErrorResponse{Message: err.Error()}) // the client is gone
}

// flag reads a parameter as Docker does, for which any other word is true.
func flag(r *http.Request, name string) bool {
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, strings.ToLower(r.FormValue(name)))
}

// period returns the parameters since and until. A missing one, or 0, is the zero time.
func period(r *http.Request) (since, until time.Time, _ error) {
	for name, t := range map[string]*time.Time{"since": &since, "until": &until} {
		text := r.FormValue(name)
		if text == "" || text == "0" {
			continue
		}
		whole, fraction, _ := strings.Cut(text, ".")
		seconds, err := strconv.ParseInt(whole, 10, 64)
		nanos, errFraction := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
		if err != nil || errFraction != nil {
			return since, until, rpc.Invalid("%s: %q is not a Unix time, like 1700000000.5", name, text)
		}
		*t = time.Unix(seconds, int64(nanos))
	}
	return since, until, nil
}
