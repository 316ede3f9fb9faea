package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/records"
)

// handler answers a request, or returns the error to answer with.
type handler = func(http.ResponseWriter, *http.Request) error

// byMethod has the handlers of a route. That of GET also answers HEAD.
type byMethod map[string]handler

func (m byMethod) serve(w http.ResponseWriter, r *http.Request) error {
	allowed := meta.SortedKeys(m)
	if m[http.MethodGet] != nil {
		allowed = append(allowed, http.MethodHead)
	}
	switch {
	case !slices.Contains(allowed, r.Method):
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		return httpError{http.StatusMethodNotAllowed, rpc.Invalid("use %s", strings.Join(allowed, ", "))}
	case r.Method == http.MethodHead:
		return m[http.MethodGet](w, r)
	}
	return m[r.Method](w, r)
}

// objectRoutes serves the objects of all kinds, and passes other paths on.
func (s jsonReads) objectRoutes(others handler) http.Handler {
	mux := http.NewServeMux()
	replace, patch := (*writeRequest).replace, (*writeRequest).patch
	route(mux, "/v1/{kind}", byMethod{http.MethodGet: s.list, http.MethodPost: s.writing((*writeRequest).create)}.serve)
	route(mux, "/v1/{kind}/{name}", byMethod{
		http.MethodGet: s.get, http.MethodPut: s.writing(replace), http.MethodPatch: s.writing(patch),
		http.MethodDelete: s.writing((*writeRequest).delete, "revision"),
	}.serve)
	route(mux, "/v1/{kind}/{name}/status", byMethod{
		http.MethodGet: s.get, http.MethodPut: s.writing(ofStatus(replace)), http.MethodPatch: s.writing(ofStatus(patch)),
	}.serve)
	apply := s.writing((*writeRequest).applyAll, append([]string{"set", "prune", "force", "pull"}, waitParams...)...)
	route(mux, "/v1/apply", byMethod{http.MethodPost: apply}.serve)
	route(mux, "/v1/check", s.check)
	route(mux, "/v1/openapi.json", byMethod{http.MethodGet: s.openAPI}.serve)
	route(mux, "/", others)
	return mux
}

// writeRequest changes objects. It turns into the operations that a client of gRPC would commit.
type writeRequest struct {
	jsonReads
	w  http.ResponseWriter
	r  *http.Request
	to requestStore
	// key is the stored key that the path names. It has no name in a path without one.
	key          meta.Key
	declared     string // the kind in the path, unless that is built in
	isStatus     bool   // the request is for the status alone
	force        bool   // allows pruning most of a set
	allowLockOut bool
	wait         waitOptions
}

// writing returns the handler for a kind of write, which may have parameters of its own.
func (s jsonReads) writing(do func(*writeRequest, context.Context) error, params ...string) handler {
	known := slices.Concat(params, []string{"dryRun", "allowLockOut"})
	return func(w http.ResponseWriter, r *http.Request) error {
		x := &writeRequest{jsonReads: s, w: w, r: r}
		if err := x.prepare(known); err != nil {
			return err
		}
		err := do(x, x.context())
		if errors.Is(err, store.ErrInUse) { // in gRPC this is a refusal, and the audit log has it for both
			s.calls.auditRefusal(access.CallerOf(r.Context()), r)
			return httpError{http.StatusConflict, err}
		}
		return asUnprocessable(err)
	}
}

func (x *writeRequest) prepare(params []string) (err error) {
	if err := onlyParams(x.r, params); err != nil {
		return err
	}
	// Query drops what it cannot parse, which could turn a dry run into the real thing.
	q, err := parseQuery(x.r)
	if err != nil {
		return err
	}
	if x.to.dryRun = q.Has("dryRun"); x.to.dryRun {
		switch value := q.Get("dryRun"); value {
		case "All", "true":
		case "false":
			x.to.dryRun = false
		default:
			return rpc.Invalid("parameter dryRun: %q is not allowed; write dryRun=All or dryRun=true", value)
		}
	}
	if x.force, err = parseFlag(q.Get("force"), "force"); err != nil {
		return err
	}
	if x.allowLockOut, err = parseFlag(q.Get("allowLockOut"), "allowLockOut"); err != nil {
		return err
	}
	if x.wait, err = parseWaitOptions(q, false); err != nil {
		return err
	}
	if word := x.r.PathValue("kind"); word != "" {
		if x.key.Kind, x.declared, err = x.findKind(x.r.Context(), word); err != nil {
			return err
		}
		if x.key.Name = x.r.PathValue("name"); x.declared != "" {
			x.key = meta.CustomKey(x.declared, x.key.Name)
		}
	}
	x.to.Store, err = x.objects.access.View(x.r.Context())
	return err
}

// context returns the request's context, with the metadata that the same call would have in gRPC.
func (x *writeRequest) context() context.Context {
	md := metadata.Pairs(rpc.ReleaseHeader, meta.Release)
	for _, name := range []string{rpc.ReleaseHeader, store.ControllerHeader} {
		if value := x.r.Header.Get(name); value != "" {
			md.Set(name, value)
		}
	}
	if x.allowLockOut {
		md.Set(rpc.LockOutHeader, "true")
	}
	return metadata.NewIncomingContext(x.r.Context(), md)
}

// httpController stands in for the name of a controller that writes a status or an owner. Only finalizers need one.
const httpController = "http"

func ofStatus(do func(*writeRequest, context.Context) error) func(*writeRequest, context.Context) error {
	return func(x *writeRequest, ctx context.Context) error {
		if x.key.Kind != v1.CustomResourceKind.Name {
			return fmt.Errorf("%w: only Warren writes the status of a %s; this route is for declared kinds",
				store.ErrForbidden, x.key.Kind)
		}
		x.isStatus = true
		return do(x, store.WithController(ctx, httpController))
	}
}

// requestStore is the caller's view, whose commits take the path of gRPC's Commit.
type requestStore struct {
	store.Store
	dryRun bool
	sent   map[meta.Key][]byte // see commitCall
}

// Commit implements store.Store. A dry run adds a condition that never holds, which the store looks at last.
func (s requestStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if !s.dryRun {
		return commitCall(ctx, s.Store, ops, s.sent)
	}
	never := store.Op{Verb: store.Check, Key: ops[0].Key, Guard: math.MaxInt64}
	never.Key.Name += "!" // no object has this name, and the caller may read its kind
	_, err := commitCall(ctx, s.Store, append(slices.Clone(ops), never), s.sent)
	if conflict, ok := errors.AsType[*store.ConflictError](err); ok && conflict.Key == never.Key {
		return 0, nil
	}
	return 0, err
}

// Preview implements store.Previewer.
func (s requestStore) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	return store.Preview(withController(ctx), s.Store, o)
}

// ListRaw implements store.RawLister.
func (s requestStore) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Store, kinds...)
}

func (x *writeRequest) create(ctx context.Context) error {
	if _, err := contentType(x.r, jsonType); err != nil {
		return err
	}
	return x.bodies.use(x.w, x.r, func(body []byte) error {
		o, err := x.decode(body)
		if err != nil {
			return err
		}
		if o.Meta().Owner != (meta.Owner{}) {
			ctx = store.WithController(ctx, httpController)
		}
		if err := checkFinalizers(ctx, o, nil); err != nil {
			return err
		}
		rev, err := x.to.Commit(ctx, store.CreateOp(o))
		if err != nil {
			return err
		}
		if x.to.dryRun { // its condition may have failed before the guard was looked at
			if old, err := x.to.Get(ctx, o.Key()); err == nil {
				return &store.ConflictError{Key: o.Key(), Want: store.Absent, Have: old.Meta().Revision}
			}
		}
		x.w.Header().Set("Location", x.r.URL.Path+"/"+x.shown(o).Key().Name)
		return x.answer(ctx, http.StatusCreated, o, rev)
	})
}

func (x *writeRequest) replace(ctx context.Context) error {
	if _, err := contentType(x.r, jsonType); err != nil {
		return err
	}
	return x.bodies.use(x.w, x.r, func(body []byte) error {
		x.to.sent = map[meta.Key][]byte{x.key: body}
		return x.update(ctx, func(old meta.Object) (meta.Object, error) {
			o, err := x.decode(body)
			if err == nil {
				records.Keep(old.Meta(), o.Meta()) // ahead of admission, to see whether anything changes
				keepSet(o, old)
			}
			return o, err
		})
	})
}

// keepSet keeps an object in its manifest set unless the body names another, even if the body is a current copy.
func keepSet(written, old meta.Object) {
	if set := old.Meta().Labels[v1.SetLabel]; set != "" && written.Meta().Labels[v1.SetLabel] == "" {
		meta.SetEntry(&written.Meta().Labels, v1.SetLabel, set)
	}
}

// withStored calls do with the object of the path, and again if another commit has come between the two.
func (x *writeRequest) withStored(ctx context.Context, do func(old meta.Object) error) error {
	for try := 0; ; try++ {
		old, err := x.to.Get(ctx, x.key)
		if err != nil {
			return err
		}
		err = do(old)
		conflict, ok := errors.AsType[*store.ConflictError](err)
		isOvertaken := ok && conflict.Want == old.Meta().Revision
		if !isOvertaken || !store.RetryConflict(ctx, []store.Op{{Key: x.key, Guard: store.Any}}, err, try) {
			return err
		}
	}
}

// update replaces an object by what the caller makes of it.
func (x *writeRequest) update(ctx context.Context, change func(old meta.Object) (meta.Object, error)) error {
	return x.withStored(ctx, func(old meta.Object) error {
		written, err := change(old)
		if err != nil {
			return err
		}
		next, err := x.successor(ctx, old, written)
		if err != nil {
			return err
		}
		if x.declared != "" && next.Meta().Deleted.IsZero() && meta.SpecChanged(old, next) {
			if complete, err := x.to.Preview(ctx, next); err == nil { // the body may only lack the schema's defaults
				meta.CopySpec(next, complete)
			}
		}
		// A controller that repeats itself must not cause the next event of its own watch.
		if meta.SecretsOf(next) == nil && meta.EqualExcept(old, next) {
			if _, err := x.to.Preview(ctx, next); err != nil {
				return err
			}
			writeJSON(x.w, http.StatusOK, x.shown(old))
			return nil
		}
		rev, err := x.to.Commit(ctx, store.UpdateOp(next))
		if err != nil {
			return err
		}
		if !x.isStatus && !manifest.OutlastsSource(old, next) {
			x.warn(manifest.CheckSources(ctx, x.to, old))
		}
		return x.answer(ctx, http.StatusOK, next, rev)
	})
}

// successor returns old with those parts of written that the route takes.
func (x *writeRequest) successor(ctx context.Context, old, written meta.Object) (meta.Object, error) {
	was, is := old.Meta(), written.Meta()
	if err := checkRevision(old, is.Revision); err != nil {
		return nil, err
	}
	if is.UID != 0 && is.UID != was.UID {
		return nil, fmt.Errorf("%w: %s was deleted and created again; its uid is %d", store.ErrConflict, x.key, was.UID)
	}
	next := old.Clone()
	if x.isStatus {
		meta.CopyStatus(next, written)
		return next, nil
	}
	meta.CopySpec(next, written)
	next.Meta().Labels, next.Meta().Annotations = is.Labels, is.Annotations
	if is.Owner != (meta.Owner{}) && is.Owner != was.Owner {
		return nil, invalidField(x.key, "metadata.owner", "can be set only when the object is created")
	}
	if namesController(ctx) {
		next.Meta().Finalizers = is.Finalizers
	}
	mayBeStale := is.Revision == 0 && is.UID != 0
	if custom, ok := written.(*v1.CustomResource); ok && !mayBeStale && len(statusFields(custom)) > 0 {
		meta.CopyStatus(next, written) // commitCall refuses a change, unless a controller makes it
	}
	return next, checkFinalizers(ctx, written, was.Finalizers)
}

// checkRevision checks the revision that a caller requires. 0 stands for any.
func checkRevision(o meta.Object, want store.Revision) error {
	if have := o.Meta().Revision; want != 0 && want != have {
		return &store.ConflictError{Key: o.Key(), Want: want, Have: have}
	}
	return nil
}

// checkFinalizers refuses new finalizers that admission would drop. Those in a copy of a stored object are not new.
func checkFinalizers(ctx context.Context, written meta.Object, stored []string) error {
	m := written.Meta()
	isCopy := m.UID != 0 && (m.Revision == 0 || stored == nil && written.Key().Kind != v1.CustomResourceKind.Name)
	switch {
	case len(m.Finalizers) == 0, isCopy, slices.Equal(m.Finalizers, stored):
		return nil
	case written.Key().Kind == v1.CustomResourceKind.Name && namesController(ctx):
		return nil
	}
	return invalidField(written.Key(), "metadata.finalizers", finalizerRule)
}

const finalizerRule = "can be changed only for a declared kind, with the finalizer's name in the header Warren-Controller"

func (x *writeRequest) delete(ctx context.Context) error {
	want, err := parseNumber(x.r.URL.Query().Get("revision"), "revision", 0)
	if err != nil {
		return err
	}
	if x.r.ContentLength != 0 { // Kubernetes takes dryRun and preconditions there
		return rpc.Invalid("DELETE takes no body; use the parameters revision and dryRun")
	}
	return x.withStored(ctx, func(old meta.Object) error {
		if err := checkRevision(old, want); err != nil {
			return err
		}
		if _, err := x.to.Commit(ctx, store.DeleteOp(old)); err != nil {
			return err
		}
		x.warn(manifest.CheckSources(ctx, x.to, old))
		code := http.StatusOK
		if len(old.Meta().Finalizers) > 0 {
			if now, err := x.to.Get(ctx, x.key); err == nil && now.Meta().UID == old.Meta().UID {
				code, old = http.StatusAccepted, now
			}
		}
		writeJSON(x.w, code, x.shown(old))
		return nil
	})
}

// warn sends findings as Kubernetes sends its warnings, since an answer that is an object has no place for them.
func (x *writeRequest) warn(findings []manifest.Finding) {
	for _, f := range findings {
		x.w.Header().Add("Warning", "299 - "+strconv.Quote(f.Line()))
	}
}

// answer returns an object as the commit of a revision has left it, or as a dry run would have.
func (x *writeRequest) answer(ctx context.Context, code int, written meta.Object, rev store.Revision) error {
	o := meta.WithRevision(meta.Redact(written), written.Meta().UID, cmp.Or(rev, written.Meta().Revision))
	switch isGone := !o.Meta().Deleted.IsZero() && len(o.Meta().Finalizers) == 0; {
	case isGone:
	case x.to.dryRun:
		var err error
		if o, err = x.to.Preview(ctx, written); err != nil {
			return err
		}
	default: // the commit has succeeded, even if the object cannot be read
		if stored, err := x.to.Get(ctx, written.Key()); err == nil {
			o = stored
		}
	}
	writeJSON(x.w, code, x.shown(o))
	return nil
}

// shown returns a stored object as GET shows it.
func (x *writeRequest) shown(o meta.Object) meta.Object {
	if x.declared != "" {
		return v1.Unwrap(o)
	}
	return o
}

func invalidField(key meta.Key, path, reason string) error {
	invalid := &store.InvalidError{Key: key}
	invalid.Add(path, "%s", reason)
	return invalid
}

// asUnprocessable gives the status 422 to errors about the content of objects, and 413 to those about their size.
func asUnprocessable(err error) error {
	_, hasMistakes := errors.AsType[*manifest.Problems](err)
	switch {
	case hasMistakes, len(rpc.InvalidErrors(err)) > 0:
		return httpError{http.StatusUnprocessableEntity, err}
	case errors.Is(err, store.ErrTooLarge):
		return httpError{http.StatusRequestEntityTooLarge, err}
	}
	return err
}

// invalidJSON is an object with mistakes, in an answer with the status 422.
type invalidJSON struct {
	meta.Key
	Problems []problemJSON `json:"problems"`
}

type problemJSON struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

func invalidObjects(err error) (all []invalidJSON) {
	add := func(key meta.Key, p meta.Problem) {
		if len(all) == 0 || all[len(all)-1].Key != key {
			all = append(all, invalidJSON{Key: key})
		}
		last := &all[len(all)-1]
		last.Problems = append(last.Problems, problemJSON{p.Path, p.Reason})
	}
	for _, invalid := range rpc.InvalidErrors(err) {
		for _, p := range invalid.List {
			add(invalid.Key.Unwrap(), p)
		}
	}
	if mistakes, ok := errors.AsType[*manifest.Problems](err); ok {
		for _, p := range mistakes.List {
			kind, name, _ := strings.Cut(p.Object, "/")
			add(meta.Key{Kind: kind, Name: name}, p.Problem)
		}
	}
	return all
}
