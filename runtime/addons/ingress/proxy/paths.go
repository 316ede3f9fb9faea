package proxy

import (
	"cmp"
	"errors"
	"net/url"
	"path"
	"slices"
	"strings"
)

var (
	errBadPath       = errors.New("the path must begin with a slash and contain no NUL")
	errDotSegment    = errors.New("the path has a dot segment beside an encoded slash, a backslash or a semicolon")
	errAmbiguousPath = errors.New("the path could be read as that of another rule, because of an encoded slash, a backslash or a semicolon")
)

// encodedSlash stands for %2F in a decoded path.
const encodedSlash = "\x00"

var (
	markEncodedSlashes = strings.NewReplacer("%2F", "%00", "%2f", "%00")
	decodeDots         = strings.NewReplacer("%2E", ".", "%2e", ".")
)

// normalizations are what some servers do to a path and others do not.
var normalizations = []func(string) string{
	dropParameters,
	func(p string) string { return strings.ReplaceAll(p, encodedSlash, "/") },
	func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
	dropParameters,
	mergeSlashes,
}

// keepEscapes encodes the bytes that a client should have encoded, like |. With any of them net/url would encode the decoded path anew, and %2F
// would become a slash.
func keepEscapes(u *url.URL) {
	if u.RawPath == "" || u.EscapedPath() == u.RawPath {
		return
	}
	parts := strings.Split(u.RawPath, "%")
	for i, part := range parts {
		parts[i] = (&url.URL{Path: part}).EscapedPath()
	}
	u.RawPath = strings.Join(parts, "%")
}

// route returns the route of a request, or nil. It cleans the path of u if that has dot segments, or if repeated slashes
// hide its route. It refuses a path that a backend could read as that of a route with other checks or backends.
func (t *table) route(name string, u *url.URL) (*route, error) {
	p := cmp.Or(u.Path, "/")
	if p[0] != '/' || u.Opaque != "" || strings.Contains(p, "\x00") {
		return nil, errBadPath
	}
	if u.RawPath == "" && !strings.ContainsAny(p, `;\`) && !strings.Contains(p, "//") && !strings.Contains(p, "/.") {
		return t.find(name, p).unlessLookalike(p)
	}
	p = decodePath(u.EscapedPath())
	if hasDotSegment(p) || t.find(name, mergeSlashes(p)) != t.find(name, p) {
		cleanPath(u)
		p = decodePath(u.EscapedPath())
	}
	all := readings(p)
	if slices.ContainsFunc(all, hasDotSegment) {
		return nil, errDotSegment
	}
	r := t.findWithParameters(name, u.EscapedPath())
	isProtected := func(reading string) bool {
		other := t.find(name, reading)
		return r.bypasses(other) || r.isCoveredBy(other)
	}
	if r != nil && slices.ContainsFunc(all, isProtected) {
		return nil, errAmbiguousPath
	}
	return r.unlessLookalike(all...)
}

// decodePath decodes a valid escaped path, with encodedSlash for %2F.
func decodePath(escaped string) string {
	decoded, _ := url.PathUnescape(markEncodedSlashes.Replace(escaped))
	return decoded
}

// cleanPath resolves dot segments and merges slashes. It keeps a slash at the end, and %2F.
func cleanPath(u *url.URL) {
	escaped := decodeDots.Replace(u.EscapedPath())
	u.RawPath = path.Clean(escaped)
	if strings.HasSuffix(escaped, "/") && u.RawPath != "/" {
		u.RawPath += "/"
	}
	u.Path, _ = url.PathUnescape(u.RawPath) // whole segments of a valid path
}

// findWithParameters is find for an escaped path. The prefix /app also matches /app;jsessionid=1.
func (t *table) findWithParameters(name, escaped string) *route {
	literal := t.find(name, decodePath(escaped))
	before, _, found := strings.Cut(escaped, ";")
	if !found {
		return literal
	}
	r := t.find(name, decodePath(before)+"/"+encodedSlash) // which no exact rule matches
	isLonger := r != nil && (literal == nil || len(r.key.path) > len(literal.key.path))
	if isLonger && !r.steps.matchPatterns() {
		return r
	}
	return literal
}

// readings returns a path with each combination of normalizations.
func readings(path string) []string {
	all := []string{path}
	for _, normalize := range normalizations {
		for _, p := range all {
			if p = normalize(p); !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
	}
	return all
}

func hasDotSegment(path string) bool {
	return strings.Contains(path, "/./") || strings.Contains(path, "/../") || strings.HasSuffix(path, "/.") || strings.HasSuffix(path, "/..")
}

// dropParameters removes from each segment what follows a semicolon, as servlet containers do.
func dropParameters(path string) string {
	var out strings.Builder
	for {
		before, after, _ := strings.Cut(path, ";")
		out.WriteString(before)
		slash := strings.IndexByte(after, '/')
		if slash < 0 {
			return out.String()
		}
		path = after[slash:]
	}
}

func mergeSlashes(path string) string {
	for strings.Contains(path, "//") {
		path = strings.ReplaceAll(path, "//", "/")
	}
	return path
}
