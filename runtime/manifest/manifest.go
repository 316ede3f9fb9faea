// Package manifest reads manifests and applies them to the store. Read decodes files, directories and streams of YAML or JSON, and
// reports all mistakes with file and line. Compare returns what applying objects would change, Apply changes it as a whole, and Follow
// does that whenever a directory changes.
package manifest

import (
	"errors"
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Limits of the input.
const (
	MaxFile      = 1 << 20 // bytes of one file or stream
	MaxFiles     = 1000    // in a directory
	MaxDocuments = 1000    // in a file
	MaxShown     = 50      // listed problems
	maxExpanded  = 4 << 20 // bytes of a document as JSON, after its aliases were expanded
	maxDepth     = 64      // nested maps and lists
)

// ErrEmpty means that there was nothing to apply: no file, or no document in them. That is never a reason to remove anything.
var ErrEmpty = errors.New("holds no objects")

// Document is an object and where it was written.
type Document struct {
	Object meta.Object
	File   string
	Line   int
	// Revision is metadata.revision as it is written, or "". Object does not have it.
	Revision string

	keys  *keyLines   // nil unless it is a manifest of Warren that names keys
	lines *fieldLines // nil unless it is a custom object
}

// Problem is a mistake and where it is.
type Problem struct {
	File string
	Line int // from 1; 0 if it is about the whole file
	// Object is the kind and name of the document, as far as known.
	Object string
	meta.Problem
	// Duplicate is set if the mistake is that something is defined a second time.
	Duplicate bool `json:"-"`
	// Asks is set in a warning that holds only until the cluster gives that.
	Asks Grant `json:"-"`
	// IsMinor is set in a warning on which nobody has to act: the programs work as the files mean them to.
	IsMinor bool `json:"-"`
}

// String returns a line like stack.yaml:14: Service/web: spec.replcias: unknown field; did you mean 'replicas'?
func (p Problem) String() string {
	var b strings.Builder
	b.WriteString(p.File)
	if p.Line > 0 {
		fmt.Fprintf(&b, ":%d", p.Line)
	}
	if p.Object != "" {
		fmt.Fprintf(&b, ": %s", p.Object)
	}
	return b.String() + ": " + p.Problem.String()
}

// Problems are all mistakes in the input. It is an error.
type Problems struct {
	List []Problem
	// More is the number of problems beyond the first MaxShown.
	More int
}

// Error returns a line for each problem.
func (p *Problems) Error() string {
	lines := make([]string, len(p.List), len(p.List)+1)
	for i, x := range p.List {
		lines[i] = x.String()
	}
	if p.More > 0 {
		lines = append(lines, fmt.Sprintf("and %d more problems", p.More))
	}
	return strings.Join(lines, "\n")
}

func (p *Problems) add(x Problem) {
	if len(p.List) >= MaxShown {
		p.More++
		return
	}
	p.List = append(p.List, x)
}

func (p *Problems) err() error {
	if len(p.List) == 0 {
		return nil
	}
	return p
}

// Objects returns the objects of documents in order.
func Objects(docs []Document) []meta.Object {
	out := make([]meta.Object, len(docs))
	for i, d := range docs {
		out[i] = d.Object
	}
	return out
}

// kinds are the kinds that documents may have.
var kinds = v1.Kinds
