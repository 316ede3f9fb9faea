package distribution

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"syscall"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// fault is an error in the form that clients show.
type fault struct {
	status  int
	code    string // from the specification
	message string
}

// Error implements error.
func (f *fault) Error() string { return f.message }

func invalid(code, format string, args ...any) *fault {
	return &fault{http.StatusBadRequest, code, fmt.Sprintf(format, args...)}
}

func notFound(code, format string, args ...any) *fault {
	return &fault{http.StatusNotFound, code, fmt.Sprintf(format, args...)}
}

// notHere returns the code for something of a kind that is not here.
func (k kind) notHere() string {
	switch k {
	case manifests:
		return "MANIFEST_UNKNOWN"
	case uploads:
		return "BLOB_UPLOAD_UNKNOWN"
	case tags:
		return "NAME_UNKNOWN"
	}
	return "BLOB_UNKNOWN"
}

// faultOf returns how clients hear of an error.
func faultOf(err error, about kind) *fault {
	var f *fault
	var missing host.MissingPartError
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &f):
		return f
	case errors.As(err, &missing):
		return notFound("MANIFEST_BLOB_UNKNOWN", "%v", err)
	case errors.As(err, &tooLarge):
		return &fault{http.StatusRequestEntityTooLarge, "SIZE_INVALID", fmt.Sprintf("a manifest may have at most %d bytes", tooLarge.Limit)}
	case errors.Is(err, host.ErrDigest):
		return invalid("DIGEST_INVALID", "%v", err)
	case errors.Is(err, host.ErrInvalidManifest):
		return invalid("MANIFEST_INVALID", "%v", err)
	case errors.Is(err, store.ErrForbidden):
		return &fault{http.StatusForbidden, "DENIED", err.Error()}
	case errors.Is(err, host.ErrImageNeeded):
		return &fault{http.StatusConflict, "DENIED", err.Error()}
	case errors.Is(err, host.ErrNotFound):
		return notFound(about.notHere(), "%v", err)
	case errors.Is(err, syscall.ENOSPC):
		return &fault{http.StatusInsufficientStorage, "UNKNOWN", err.Error()}
	}
	return &fault{http.StatusServiceUnavailable, "UNKNOWN", err.Error()}
}

// WriteError answers a request with an error. Its code is one of the specification, such as DENIED.
func WriteError(w http.ResponseWriter, status int, code, message string) {
	type item struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	w = patientWriter{w}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string][]item{"errors": {{code, message}}}) // fails only if the client is gone
}
