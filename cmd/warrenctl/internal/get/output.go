package get

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/jsonpath"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// outputFormats are the output formats of get.
const outputFormats = "wide, json, yaml, name, jsonpath=TEMPLATE or custom-columns=NAME:PATH,..."

// column is a column of -o custom-columns.
type column struct {
	name string
	path *jsonpath.Path
}

// requirement is one part of a field selector.
type requirement struct {
	path  *jsonpath.Path
	value string
	not   bool
}

func (d requirement) String() string {
	sign := "="
	if d.not {
		sign = "!="
	}
	return strings.TrimPrefix(d.path.String(), ".") + sign + d.value
}

// parseOutput reads the output flags. It checks paths against the kinds, so that a typo is not an empty result.
func (q *query) parseOutput(c *cli.Context) (err error) {
	form, text, given := strings.Cut(c.String("output"), "=")
	q.output = form
	switch {
	case form == "jsonpath" && text != "":
		if q.template, err = jsonpath.Parse(text); err == nil {
			err = q.template.Check(q.schemaRoots(len(q.keys) == 1 || c.Bool("watch"))...)
		}
	case form == "custom-columns" && text != "":
		q.columns, err = parseColumns(text, q.schemaRoots(true))
	case form == "jsonpath", form == "custom-columns":
		example := map[string]string{"jsonpath": "{.metadata.name}", "custom-columns": "NAME:.metadata.name"}[form]
		return ctl.WithHint(ctl.Usagef("output %s needs a value", form), "-o '%s=%s'", form, example)
	case given || !slices.Contains([]string{"", "wide", "json", "yaml", "name"}, form):
		return ctl.Usagef("unknown output %q; use %s", c.String("output"), outputFormats)
	}
	if text := c.String("sort-by"); err == nil && text != "" {
		q.sortBy, err = resource.ParsePath(text, q.schemaRoots(true))
		if c.Bool("watch") {
			return ctl.Usagef("--watch prints changes as they happen; omit --sort-by")
		}
	}
	if text := c.String("field-selector"); err == nil && text != "" {
		q.requirements, err = parseFieldSelector(text, q.schemaRoots(true))
	}
	if err != nil {
		return ctl.Usagef("%v", err)
	}
	return nil
}

// schemaRoots returns the schema of the printed documents: single objects, or a List.
func (q *query) schemaRoots(single bool) []*meta.Field {
	roots := append(ctl.Collect(q.kinds, resource.PathOutline), q.others...)
	if single {
		return roots
	}
	return ctl.Collect(roots, func(item *meta.Field) *meta.Field {
		return &meta.Field{Name: meta.ListKind, Fields: []*meta.Field{{Name: "apiVersion", Type: "text"}, {Name: "kind", Type: "text"},
			{Name: "items", Path: "items", Type: "list", Item: item}}}
	})
}

// parseColumns parses NAME:PATH,....
func parseColumns(text string, roots []*meta.Field) ([]column, error) {
	var out []column
	for part := range strings.SplitSeq(text, ",") {
		name, path, ok := strings.Cut(part, ":")
		if !ok || name == "" {
			return nil, ctl.Usagef("custom-columns: invalid column %q; use NAME:PATH, such as NODE:.spec.node", part)
		}
		p, err := resource.ParsePath(path, roots)
		if err != nil {
			return nil, err
		}
		out = append(out, column{name, p})
	}
	return out, nil
}

// parseFieldSelector parses PATH=VALUE,PATH!=VALUE,....
func parseFieldSelector(text string, roots []*meta.Field) ([]requirement, error) {
	var out []requirement
	for part := range strings.SplitSeq(text, ",") {
		path, value, ok := strings.Cut(part, "=")
		d := requirement{value: strings.TrimPrefix(value, "=")}
		path, d.not = strings.CutSuffix(path, "!")
		if !ok || path == "" {
			return nil, ctl.Usagef("field selector: invalid requirement %q; use PATH=VALUE or PATH!=VALUE, such as spec.node=n1", part)
		}
		var err error
		if d.path, err = resource.ParsePath(path, roots); err != nil {
			return nil, err
		}
		out = append(out, d)
	}
	return out, nil
}

// matches reports whether an object meets all requirements.
func (q *query) matches(o meta.Object) bool {
	if owned := q.isOwned(o); !owned || len(q.requirements) == 0 {
		return owned
	}
	doc := documentOf(o)
	for _, d := range q.requirements {
		value := jsonpath.Join(d.path.Find(doc), ",")
		if t, ok := o.(*v1.Task); ok && t.Status.Phase == "" && strings.TrimPrefix(d.path.String(), ".") == "status.phase" {
			value = string(v1.TaskPending) // the default
		}
		if (value == d.value) == d.not {
			return false
		}
	}
	return true
}

// documentOf returns what paths see of an object or of another item.
func documentOf(item any) any {
	if o, ok := item.(meta.Object); ok {
		item = v1.Unwrap(o)
	}
	return jsonpath.Of(item)
}

// sortItems applies --sort-by. Items without the field come first.
func sortItems[T any](q *query, items []T) {
	if q.sortBy == nil {
		return
	}
	type entry struct {
		item T
		at   []any
	}
	all := ctl.Collect(items, func(i T) entry { return entry{i, q.sortBy.Find(documentOf(i))} })
	slices.SortStableFunc(all, func(a, b entry) int {
		if len(a.at) == 0 || len(b.at) == 0 {
			return cmp.Compare(len(a.at), len(b.at))
		}
		return jsonpath.Compare(a.at[0], b.at[0])
	})
	for i, e := range all {
		items[i] = e.item
	}
}

// printTemplate prints a document with the template, ending with a newline.
func printTemplate(p *ctl.Program, q *query, doc any) error {
	var b bytes.Buffer
	if err := q.template.Write(&b, doc); err != nil {
		return err
	}
	if b.Len() > 0 && !bytes.HasSuffix(b.Bytes(), []byte("\n")) {
		b.WriteByte('\n')
	}
	p.Printf("%s", b.Bytes())
	return nil
}

// customTable returns the table for -o custom-columns.
func (q *query) customTable(objects ...meta.Object) printer.Table {
	t := printer.Table{ctl.Collect(q.columns, func(c column) string { return c.name })}
	for _, o := range objects {
		t = append(t, q.customRow(o))
	}
	return t
}

func (q *query) customRow(item any) []string {
	doc := documentOf(item)
	return ctl.Collect(q.columns, func(c column) string { return jsonpath.Join(c.path.Find(doc), ",") })
}
