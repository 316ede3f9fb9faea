package customkinds

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"warren.io/warren/apis/meta"
)

// maxProblems is how many mistakes of one object are reported.
const maxProblems = 20

func firstProblems(all []meta.Problem) []meta.Problem { return all[:min(len(all), maxProblems)] }

// location is a value in a document.
type location struct {
	path   string
	value  any
	schema *jsonschema.Schema // nil if it is not known
}

// child returns a field or an item.
func (l location) child(step string) location {
	schema := cmp.Or(l.schema, &jsonschema.Schema{})
	if list, ok := l.value.([]any); ok {
		i, _ := strconv.Atoi(step)
		return location{l.path + "[" + step + "]", list[i], schema.Items2020}
	}
	fields, _ := l.value.(map[string]any)
	others, _ := schema.AdditionalProperties.(*jsonschema.Schema)
	return location{l.path + "." + step, fields[step], cmp.Or(schema.Properties[step], others)}
}

// explain words an error of the library, which may be nil, like the problems of built-in kinds.
func explain(err error, root location) []meta.Problem {
	var p meta.Problems
	if invalid, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		addCauses(&p, invalid, root)
	} else if err != nil {
		p.Add(root.path, "%v", err)
	}
	// The library's order varies, and a source would write each new message to its status.
	slices.SortFunc(p.List, func(a, b meta.Problem) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Reason, b.Reason))
	})
	return firstProblems(slices.Compact(p.List))
}

func addCauses(p *meta.Problems, e *jsonschema.ValidationError, root location) {
	if len(e.Causes) == 0 {
		at := root
		for _, step := range e.InstanceLocation {
			at = at.child(step)
		}
		addProblem(p, e, at)
	}
	for _, cause := range e.Causes {
		addCauses(p, cause, root)
		if _, ok := e.ErrorKind.(*kind.AnyOf); ok { // in the schema of schemas, the first alternative is the usual one
			break
		}
	}
}

func addProblem(p *meta.Problems, e *jsonschema.ValidationError, at location) {
	switch k := e.ErrorKind.(type) {
	case *kind.Required:
		for _, name := range k.Missing {
			p.Add(at.child(name).path, "is required")
		}
	case *kind.AdditionalProperties:
		slices.Sort(k.Properties)
		for _, name := range k.Properties[:min(len(k.Properties), maxProblems)] {
			p.Add(at.child(name).path, "unknown field; %s", suggest(name, meta.SortedKeys(at.schema.Properties)))
		}
	case *kind.Type:
		p.Add(at.path, "is of type %s; %s is expected", k.Got, strings.Join(k.Want, " or "))
	default:
		p.Add(at.path, "%.1000s", explainValue(e, at))
	}
}

// explainValue words the limits, of which the library says only "got 0, want 0".
func explainValue(e *jsonschema.ValidationError, at location) string {
	number := func(relation string, limit *big.Rat) string {
		n, _ := limit.Float64()
		return fmt.Sprintf("is %v; it must be %s %s", at.value, relation, strconv.FormatFloat(n, 'f', -1, 64))
	}
	count := func(unit string, got int, relation string, limit int) string {
		if got != 1 {
			unit += "s"
		}
		return fmt.Sprintf("has %d %s; it must have %s %d", got, unit, relation, limit)
	}
	switch k := e.ErrorKind.(type) {
	case *kind.Minimum:
		return number("at least", k.Want)
	case *kind.Maximum:
		return number("at most", k.Want)
	case *kind.ExclusiveMinimum:
		return number("more than", k.Want)
	case *kind.ExclusiveMaximum:
		return number("less than", k.Want)
	case *kind.MultipleOf:
		return number("a multiple of", k.Want)
	case *kind.MinLength:
		return count("character", k.Got, "at least", k.Want)
	case *kind.MaxLength:
		return count("character", k.Got, "at most", k.Want)
	case *kind.MinItems:
		return count("item", k.Got, "at least", k.Want)
	case *kind.MaxItems:
		return count("item", k.Got, "at most", k.Want)
	case *kind.MinProperties:
		return count("field", k.Got, "at least", k.Want)
	case *kind.MaxProperties:
		return count("field", k.Got, "at most", k.Want)
	}
	return e.BasicOutput().Error.String()
}

func suggest(word string, known []string) string {
	if len(known) == 0 {
		return "the schema has neither properties nor additionalProperties here"
	}
	if near := cmp.Or(meta.Suggest(word, known), meta.Suggest(strings.ToLower(word), known)); near != "" {
		return "did you mean '" + near + "'?"
	}
	return "use one of " + strings.Join(known, ", ")
}
