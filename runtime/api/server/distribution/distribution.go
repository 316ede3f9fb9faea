// Package distribution serves the distribution API of OCI, by which docker, skopeo and buildah push and pull images. It keeps nothing itself, and
// expects that requests were authorized.
//
// Specification: https://github.com/opencontainers/distribution-spec/blob/v1.1.1/spec.md
package distribution

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"

	"warren.io/warren/runtime/host"
)

// Handler answers requests below /v2/.
type Handler struct {
	// Images returns the images of this node.
	Images func() (host.ImageRegistry, error)
	// Narrow, if set, returns the part of the images that is open to the one who makes a request.
	Narrow func(context.Context, host.ImageRegistry) host.ImageRegistry
	// Delete removes a tag from a repository, or with a digest all tags that have it.
	Delete func(ctx context.Context, repository, reference string) error
	// MayPush reports whether the one who makes a request may push, too. Nil: nobody who only reads.
	MayPush func(*http.Request) bool
	// OnChange, if set, is called when an image was pushed or deleted.
	OnChange func(ctx context.Context, verb, image, digest string)

	naming sync.Mutex // held while an image gets its names, so that two pushes at once do not share them
}

// Silence is how long a client may neither send nor take anything in the middle of a request.
const Silence = time.Minute

// Writes reports whether a request changes anything.
func Writes(r *http.Request) bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }

// Deletes reports whether a request deletes an image.
func Deletes(r *http.Request) bool {
	return r.Method == http.MethodDelete && parsePath(r.URL.Path).kind == manifests
}

// request is one request with its answer.
type request struct {
	*Handler
	resource
	images host.ImageRegistry
	w      http.ResponseWriter
	*http.Request
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w = patientWriter{w}
	about := parsePath(r.URL.Path)
	if err := h.serve(w, r, about); err != nil {
		f := faultOf(err, about.kind)
		WriteError(w, f.status, f.code, f.message)
	}
}

func (h *Handler) serve(w http.ResponseWriter, r *http.Request, about resource) error {
	if about.kind == base {
		_, err := w.Write([]byte("{}"))
		return ignore(err)
	}
	if f := about.check(); f != nil {
		return f
	}
	images, err := h.Images()
	if err != nil {
		return err
	}
	if h.Narrow != nil {
		images = h.Narrow(r.Context(), images)
	}
	q := request{h, about, images, w, r}
	switch {
	case about.kind == unknown:
		return notFound("UNSUPPORTED", "there is no image at this path; resources are at /v1/KIND")
	case about.kind == uploads:
		return q.serveUpload()
	case about.kind == manifests && r.Method == http.MethodPut:
		return q.putManifest()
	case about.kind == manifests && r.Method == http.MethodDelete:
		return q.deleteManifest()
	case Writes(r):
		return &fault{http.StatusMethodNotAllowed, "UNSUPPORTED", "to remove an image, delete its manifest; its blobs go with it"}
	case about.kind == manifests:
		return q.getManifest()
	case about.kind == blobs:
		return q.getBlob()
	}
	return q.list()
}

// open opens content. Clients do not push what they find with HEAD, so it is kept for the image that they name next.
func (q request) open(digest string) (host.SizedReaderAt, error) {
	if q.Method == http.MethodHead && digest == q.reference {
		_ = q.images.HoldBlob(q.Context(), q.repository, digest) // those who only pull need not care that the disk is full
	}
	return q.images.OpenBlob(q.Context(), digest)
}

func (q request) getBlob() error {
	c, err := q.open(q.reference)
	if err != nil {
		return err
	}
	defer c.Close()
	q.send("application/octet-stream", q.reference, io.NewSectionReader(c, 0, c.Size()))
	return nil
}

// send sends content, or the range of it that the client asks for.
func (q request) send(mediaType, digest string, content io.ReadSeeker) {
	h := q.w.Header()
	h.Set("Content-Type", mediaType)
	h.Set("Docker-Content-Digest", digest)
	h.Set("ETag", strconv.Quote(digest))
	http.ServeContent(q.w, q.Request, "", time.Time{}, content)
}

func (q request) getManifest() error {
	digest := q.reference
	if !strings.Contains(digest, ":") {
		var err error
		if digest, err = q.images.TaggedDigest(q.Context(), q.repository, q.reference); err != nil {
			return err
		}
	}
	c, err := q.open(digest)
	if err != nil {
		return err
	}
	defer c.Close()
	data, err := io.ReadAll(io.NewSectionReader(c, 0, min(c.Size(), host.MaxManifest)))
	if err != nil {
		return err
	}
	mediaType := mediaTypeOf(data)
	if mediaType == "" {
		return notFound("MANIFEST_UNKNOWN", "%s is not a manifest", digest)
	}
	if q.Method == http.MethodHead && digest != q.reference {
		q.nameFound(digest, host.PushedManifest{Repository: q.Host + "/" + q.repository, AliasOf: q.repository, Tag: q.reference,
			MediaType: mediaType, Data: data})
	}
	q.send(mediaType, digest, bytes.NewReader(data))
	return nil
}

// Types of manifests that need not say their type themselves.
const (
	manifestType = "application/vnd.oci.image.manifest.v1+json"
	indexType    = "application/vnd.oci.image.index.v1+json"
)

// mediaTypeOf returns the type of a manifest or index, and "" for anything else.
func mediaTypeOf(data []byte) string {
	var m struct {
		MediaType string          `json:"mediaType"`
		Manifests json.RawMessage `json:"manifests"`
		Config    json.RawMessage `json:"config"`
	}
	switch err := json.Unmarshal(data, &m); {
	case err != nil || m.Manifests == nil && m.Config == nil:
		return ""
	case m.MediaType != "":
		return m.MediaType
	case m.Manifests != nil:
		return indexType
	}
	return manifestType
}

func (q request) putManifest() error {
	data, err := io.ReadAll(http.MaxBytesReader(q.w, q.body(), host.MaxManifest))
	if err != nil {
		return err
	}
	digest := digestOf(data)
	mediaType, _, _ := strings.Cut(q.Header.Get("Content-Type"), ";")
	mediaType = strings.ToLower(strings.TrimSpace(mediaType))
	if own := mediaTypeOf(data); own == "" {
		return invalid("MANIFEST_INVALID", "this is not a manifest")
	} else if mediaType == "" {
		mediaType = own
	}
	m := host.PushedManifest{Repository: q.repository, Tag: q.reference, Server: q.Host, MediaType: mediaType, Data: data}
	if strings.Contains(q.reference, ":") {
		if m.Tag = ""; q.reference != digest {
			return invalid("DIGEST_INVALID", "the manifest has the digest %s", digest)
		}
	}
	if err := q.store(m); err != nil {
		return err
	}
	q.changed("pushed", digest)
	q.created("manifests", digest)
	return nil
}

func (q request) changed(verb, digest string) {
	separator := ":"
	if strings.Contains(q.reference, ":") {
		separator = "@"
	}
	if q.OnChange != nil {
		q.OnChange(q.Context(), verb, q.repository+separator+q.reference, digest)
	}
}

// store stores a manifest. It goes on when the client has gone: an image that has only some of its names is found by the next push, which then gives it no
// others.
func (q request) store(m host.PushedManifest) error {
	if m.Tag != "" {
		q.naming.Lock()
		defer q.naming.Unlock()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.Context()), 5*Silence)
	defer cancel()
	_, err := q.images.PutManifest(ctx, m)
	return err
}

// deleteManifest goes on when the client has gone, so that no manager is left out.
func (q request) deleteManifest() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.Context()), 5*Silence)
	defer cancel()
	if err := q.Delete(ctx, q.repository, q.reference); err != nil {
		return err
	}
	q.changed("deleted", "")
	q.w.WriteHeader(http.StatusAccepted)
	return nil
}

// nameFound gives an image the name by which the client calls it, with the address of this node, as a push would: docker does not push a manifest that it finds
// under the tag. The image may have come by way of another manager, and that name may still be the one of an older image.
func (q request) nameFound(digest string, m host.PushedManifest) {
	isNamed := func(repository string) bool {
		d, err := q.images.TaggedDigest(q.Context(), repository, m.Tag)
		return err == nil && d == digest
	}
	if _, err := reference.ParseNamed(m.Repository); err != nil || isNamed(m.Repository) || q.MayPush == nil || !q.MayPush(q.Request) {
		return
	}
	q.naming.Lock()
	defer q.naming.Unlock()
	if isNamed(q.repository) {
		_, _ = q.images.PutManifest(q.Context(), m) // what is not complete gets no name: the client sends the rest first
	}
}

// created says where new content is.
func (q request) created(kind, digest string) {
	q.w.Header().Set("Location", "/v2/"+q.repository+"/"+kind+"/"+digest)
	q.w.Header().Set("Docker-Content-Digest", digest)
	q.w.WriteHeader(http.StatusCreated)
}

// list lists repositories or the tags of one, in pages if the client wants them.
func (q request) list() error {
	all, err := q.images.ImageTags(q.Context())
	if err != nil {
		return err
	}
	var names []string
	answer := map[string]any{}
	if q.kind == tags {
		if named, err := reference.ParseNormalizedNamed(q.repository); err == nil { // library/web is web
			names = all[reference.FamiliarName(named)]
		}
		if names == nil {
			return notFound("NAME_UNKNOWN", "there is no image %s", q.repository)
		}
		answer["name"] = q.repository
	} else {
		names = slices.AppendSeq(names, maps.Keys(all))
		slices.Sort(names)
	}
	ask := q.URL.Query()
	if last := ask.Get("last"); last != "" {
		at, found := slices.BinarySearch(names, last)
		if found {
			at++
		}
		names = names[at:]
	}
	if n, err := strconv.Atoi(ask.Get("n")); err == nil && n >= 0 && n < len(names) {
		if names = names[:n]; n > 0 {
			next := url.Values{"n": {strconv.Itoa(n)}, "last": {names[n-1]}}
			q.w.Header().Set("Link", "<"+q.URL.Path+"?"+next.Encode()+`>; rel="next"`)
		}
	}
	key := "repositories"
	if q.kind == tags {
		key = "tags"
	}
	answer[key] = append([]string{}, names...)
	q.w.Header().Set("Content-Type", "application/json")
	return ignore(json.NewEncoder(q.w).Encode(answer))
}

// ignore drops the error of writing to a client that is gone.
func ignore(error) error { return nil }

// patientWriter ends an answer that the client does not take. Each part gets its own time, since what was set for one answer holds for the next one on the
// same connection, too.
type patientWriter struct{ http.ResponseWriter }

// Unwrap is for http.ResponseController.
func (w patientWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w patientWriter) extend() error {
	err := http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(Silence))
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

// WriteHeader implements http.ResponseWriter.
func (w patientWriter) WriteHeader(status int) {
	_ = w.extend() // it fails only if the client is gone
	w.ResponseWriter.WriteHeader(status)
}

// Write implements io.Writer.
func (w patientWriter) Write(b []byte) (int, error) {
	if err := w.extend(); err != nil {
		return 0, err
	}
	return w.ResponseWriter.Write(b)
}

// patientReader ends a request whose client sends nothing more.
type patientReader struct {
	io.ReadCloser
	control *http.ResponseController
}

// Read implements io.Reader.
func (r patientReader) Read(b []byte) (int, error) {
	if err := r.control.SetReadDeadline(time.Now().Add(Silence)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return r.ReadCloser.Read(b)
}

func (q request) body() io.ReadCloser { return patientReader{q.Body, http.NewResponseController(q.w)} }
