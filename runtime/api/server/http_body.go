package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// The content types of bodies.
const (
	jsonType       = "application/json"
	yamlType       = "application/yaml"
	mergePatchType = "application/merge-patch+json"
	jsonPatchType  = "application/json-patch+json"
	applyPatchType = "application/apply-patch+yaml"
)

// Limits of bodies. A decoded value takes some hundred bytes however short its text is, so values are counted first.
const (
	maxBody       = manifest.MaxFile
	maxBodyValues = 100_000
	maxBodyDepth  = 64
	smallBody     = 16 << 10 // bytes that need no turn
	largeBodies   = 2        // at once
)

// httpError is an error with a status that no gRPC code maps to.
type httpError struct {
	status int
	error
}

func (e httpError) Unwrap() error { return e.error }

func tooLarge(format string, args ...any) error {
	return httpError{http.StatusRequestEntityTooLarge, rpc.Invalid(format, args...)}
}

// contentType returns the type of a request's body, which has to be one of some.
func contentType(r *http.Request, allowed ...string) (string, error) {
	given, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if slices.Contains(allowed, given) {
		return given, nil
	}
	err := rpc.Invalid("the Content-Type is %.80q; use %s", given, strings.Join(allowed, " or "))
	return "", httpError{http.StatusUnsupportedMediaType, err}
}

// bodyReader caps the memory of all requests together: those with a large body take turns.
type bodyReader struct {
	turns chan struct{}
	// byCaller has a channel with one turn for each caller, so that the stalled uploads of one cannot hold up all others.
	byCaller *sync.Map
}

func newBodyReader() bodyReader { return bodyReader{make(chan struct{}, largeBodies), new(sync.Map)} }

// awaitTurn takes a turn, which the caller gives back by receiving from the channel.
func awaitTurn(ctx context.Context, turns chan struct{}) error {
	select {
	case turns <- struct{}{}:
		return nil
	case <-time.After(answerTimeout):
		return store.Unavailablef("too many large requests at once")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// use calls do with the body of a request, if that is within the limits.
func (b bodyReader) use(w http.ResponseWriter, r *http.Request, do func(body []byte) error) error {
	errTooLong := tooLarge("the body is too large; it may have %s", v1.Size(maxBody))
	if r.ContentLength > maxBody {
		return errTooLong
	}
	body, err := readAtMost(w, r, smallBody)
	if err != nil {
		return err
	}
	mayHaveAliases := bytes.ContainsRune(body, '&') && bytes.ContainsRune(body, '*') && !json.Valid(body)
	if len(body) == smallBody || mayHaveAliases {
		stored, _ := b.byCaller.LoadOrStore(access.CallerOf(r.Context()).Name, make(chan struct{}, 1))
		own := stored.(chan struct{})
		if err := awaitTurn(r.Context(), own); err != nil {
			return err
		}
		defer func() { <-own }()
		if err := awaitTurn(r.Context(), b.turns); err != nil {
			return err
		}
		defer func() { <-b.turns }()
		rest, err := readAtMost(w, r, maxBody+1-len(body))
		if err != nil {
			return err
		}
		body = append(body, rest...)
	}
	if len(body) > maxBody {
		return errTooLong
	}
	if err := checkExtent(body); err != nil {
		return err
	}
	return do(body)
}

func readAtMost(w http.ResponseWriter, r *http.Request, size int) ([]byte, error) {
	conn := http.NewResponseController(w)
	_ = conn.SetReadDeadline(time.Now().Add(handshakeTimeout + time.Duration(size)*answerTimeout/maxBody))
	data, err := io.ReadAll(io.LimitReader(r.Body, int64(size)))
	if err != nil {
		return nil, rpc.Invalid("read the body: %v", err)
	}
	_ = conn.SetReadDeadline(time.Time{}) // it would cancel the request later
	return data, nil
}

// checkExtent refuses JSON or YAML with too many values, and JSON that is nested too deeply.
// Package manifest limits the depth and the aliases of YAML.
func checkExtent(text []byte) error {
	dec, values, depth := json.NewDecoder(bytes.NewReader(text)), 0, 0
	dec.UseNumber()
	for ; values <= maxBodyValues; values++ {
		token, err := dec.Token()
		if errors.Is(err, io.EOF) && depth == 0 {
			return nil
		} else if err != nil {
			values = countYAMLMarks(text)
			break
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
		if depth > maxBodyDepth {
			return rpc.Invalid("the body is nested more than %d levels deep", maxBodyDepth)
		}
	}
	if values > maxBodyValues {
		return tooLarge("the body is too large; it may have %d values", maxBodyValues)
	}
	return nil
}

// countYAMLMarks estimates the values in YAML without parsing it: each item or member needs one of these marks.
func countYAMLMarks(text []byte) (n int) {
	for _, mark := range []string{",", "[", "{", ":", "?", "- ", "-\t", "-\n", "-\r"} {
		n += bytes.Count(text, []byte(mark))
	}
	return n
}

// checkJSON says where a body is not a single value in JSON.
func checkJSON(body []byte) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(body, new(json.RawMessage))); ok {
		return rpc.Invalid("the body is not valid JSON: at byte %d: %v", syntax.Offset, syntax)
	}
	return nil
}

// refuseOtherOrigins keeps a web page from making changes with the certificate or the password of its visitor.
func refuseOtherOrigins(h http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, fmt.Errorf("%w: a browser has sent this request for a page of another origin", store.ErrForbidden))
	}))
	return protection.Handler(h)
}
