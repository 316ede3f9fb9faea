package distribution

import (
	"regexp"
	"strconv"
	"strings"
)

// resource is what the path of a request is about.
type resource struct {
	kind       kind
	repository string
	reference  string // a tag, a digest or the ID of an upload
}

type kind int

const (
	unknown   kind = iota
	base           // /v2/
	catalog        // /v2/_catalog
	tags           // /v2/REPOSITORY/tags/list
	manifests      // /v2/REPOSITORY/manifests/REFERENCE
	blobs          // /v2/REPOSITORY/blobs/DIGEST
	uploads        // /v2/REPOSITORY/blobs/uploads/ID; without ID to begin one
)

// parsePath parses the path of a request. Parts of a repository's name may be called blobs or tags, too, so it looks at the end.
func parsePath(path string) resource {
	path, ok := strings.CutPrefix(path, "/v2")
	switch {
	case !ok:
		return resource{}
	case path == "" || path == "/":
		return resource{kind: base}
	case path == "/_catalog":
		return resource{kind: catalog}
	}
	words := strings.Split(path[1:], "/")
	n := len(words)
	if n < 3 {
		return resource{}
	}
	r := resource{repository: strings.Join(words[:n-2], "/"), reference: words[n-1]}
	switch {
	case words[n-2] == "uploads" && n > 3 && words[n-3] == "blobs":
		r.kind, r.repository = uploads, strings.Join(words[:n-3], "/")
	case words[n-2] == "blobs" && words[n-1] == "uploads": // without the slash at the end
		r.kind, r.reference = uploads, ""
	case words[n-2] == "blobs":
		r.kind = blobs
	case words[n-2] == "manifests":
		r.kind = manifests
	case words[n-2] == "tags" && words[n-1] == "list":
		r.kind, r.reference = tags, ""
	default:
		return resource{}
	}
	return r
}

// The forms of names, as the specification has them. Of digests only SHA-256 is accepted, which all images have.
var (
	repositoryForm = regexp.MustCompile(`^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*$`)
	tagForm        = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9._-]{0,127}$`)
	digestForm     = regexp.MustCompile(`^sha256:[a-f0-9]{64}$`)
	uploadForm     = regexp.MustCompile(`^[A-Z0-9]{0,64}$`)
)

// maxName is the size of a repository's name. Clients have limits like this, too.
const maxName = 255

// check returns what is wrong with the names in a path.
func (r resource) check() *fault {
	switch {
	case r.kind > catalog && (len(r.repository) > maxName || !repositoryForm.MatchString(r.repository)):
		return invalid("NAME_INVALID", "%.300q is not a valid repository name; use lower-case letters, digits and single separators between them", r.repository)
	case r.repository == "sha256":
		return invalid("NAME_INVALID", "a repository cannot be called sha256: with a tag that would be a digest")
	case r.kind == uploads && !uploadForm.MatchString(r.reference):
		return notFound("BLOB_UPLOAD_UNKNOWN", "there is no such upload")
	case r.kind == blobs && !digestForm.MatchString(r.reference),
		r.kind == manifests && strings.Contains(r.reference, ":") && !digestForm.MatchString(r.reference):
		return invalid("DIGEST_INVALID", "%.200q is not a digest; write sha256: and 64 digits", r.reference)
	case r.kind == manifests && !strings.Contains(r.reference, ":") && !tagForm.MatchString(r.reference):
		return invalid("TAG_INVALID", "%.200q is not a valid tag", r.reference)
	}
	return nil
}

// parseRange parses the header Content-Range of a chunk: the first and the last byte, without a unit.
func parseRange(s string) (first, last int64, ok bool) {
	from, to, _ := strings.Cut(s, "-")
	a, e1 := strconv.ParseUint(from, 10, 62)
	b, e2 := strconv.ParseUint(to, 10, 62)
	return int64(a), int64(b), e1 == nil && e2 == nil && a <= b
}
