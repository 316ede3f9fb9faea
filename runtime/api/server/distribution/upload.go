package distribution

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"

	"warren.io/warren/runtime/host"
)

// serveUpload serves the upload of a blob, in one request or several.
func (q request) serveUpload() error {
	digest := q.URL.Query().Get("digest")
	if digest != "" && !digestForm.MatchString(digest) {
		return invalid("DIGEST_INVALID", "%.200q is not a digest; write sha256: and 64 digits", digest)
	}
	switch begins := q.reference == ""; {
	case begins != (q.Method == http.MethodPost):
		return &fault{http.StatusMethodNotAllowed, "UNSUPPORTED", "POST begins an upload, and GET, PATCH, PUT and DELETE are for one that has begun"}
	case begins && q.mount():
		return nil
	case q.Method == http.MethodPut && digest == "":
		return invalid("DIGEST_INVALID", "the digest is missing: ?digest=sha256:...")
	}
	u, err := q.images.OpenUpload(q.Context(), q.repository, q.reference)
	if err != nil {
		return err
	}
	defer u.Close()
	switch q.Method {
	case http.MethodGet, http.MethodHead:
		q.progress(u, http.StatusNoContent)
		return nil
	case http.MethodDelete:
		if err := u.Cancel(q.Context()); err != nil {
			return err
		}
		q.w.WriteHeader(http.StatusNoContent)
		return nil
	case http.MethodPost:
		if digest == "" {
			q.progress(u, http.StatusAccepted)
			return nil
		}
	}
	return q.receive(u, digest)
}

// mount answers a request for a blob that is here already: what one image has, others need not send again.
func (q request) mount() bool {
	digest := q.URL.Query().Get("mount")
	if !digestForm.MatchString(digest) || q.images.HoldBlob(q.Context(), q.repository, digest) != nil {
		return false // the client has to send it
	}
	q.created("blobs", digest)
	return true
}

// receive appends to an upload what the client sends, and ends it if there is a digest.
func (q request) receive(u host.Upload, digest string) error {
	if text := q.Header.Get("Content-Range"); text != "" {
		first, last, ok := parseRange(text)
		switch {
		case !ok:
			return invalid("BLOB_UPLOAD_INVALID", "Content-Range %.100q: write the first and the last byte, like 0-1023", text)
		case first != u.Size():
			q.progress(u, 0)
			return &fault{http.StatusRequestedRangeNotSatisfiable, "BLOB_UPLOAD_INVALID", fmt.Sprintf("the next byte is %d, not %d", u.Size(), first)}
		case q.ContentLength >= 0 && q.ContentLength != last-first+1:
			return invalid("SIZE_INVALID", "%d bytes were sent for the range %s", q.ContentLength, text)
		}
	}
	if _, err := io.CopyBuffer(struct{ io.Writer }{u}, q.body(), make([]byte, 256<<10)); err != nil {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = invalid("BLOB_UPLOAD_INVALID", "the request was cut off after byte %d", u.Size())
		}
		if q.Method == http.MethodPost { // nobody has heard of its ID
			_ = u.Cancel(q.Context())
		}
		return err
	}
	if digest == "" {
		q.progress(u, http.StatusAccepted)
		return nil
	}
	if err := u.Commit(q.Context(), digest); err != nil {
		return err
	}
	q.created("blobs", digest)
	return nil
}

// progress says how much of an upload is here, and where to send the rest. With status 0 the answer follows.
func (q request) progress(u host.Upload, status int) {
	h := q.w.Header()
	h.Set("Location", "/v2/"+q.repository+"/blobs/uploads/"+u.ID())
	h.Set("Docker-Upload-UUID", u.ID())
	h.Set("Range", fmt.Sprintf("0-%d", max(u.Size()-1, 0)))
	if status != 0 {
		q.w.WriteHeader(status)
	}
}

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}
