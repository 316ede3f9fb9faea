// Package get has the verbs that only show something: get, describe, why, events, audit, top, graph, explain and schema.
package get

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/jsonpath"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// query describes the output of get.
type query struct {
	kinds    []*meta.Kind
	others   []*meta.Field // documents that are no resources
	keys     []meta.Key    // empty: all objects of the kinds
	selector string
	project  resource.Project
	output   string
	// withKind prints names with their kind, because there are several kinds.
	withKind  bool
	labels    bool // as a table column
	noHeaders bool // no table headers

	template     *jsonpath.Template
	columns      []column
	sortBy       *jsonpath.Path
	requirements []requirement
	owners       []string // services whose tasks are wanted; empty: all

	rollouts rolloutIndex // for tables of tasks
	// headed has the kinds with the columns of their heads, which the later rows of a watch must match.
	headed map[*meta.Kind]*meta.Kind
}

// isTable reports whether the output has the columns of the kinds.
func (q *query) isTable() bool { return q.output == "" || q.output == "wide" }

func (q *query) showsTasks() bool { return q.isTable() && slices.Contains(q.kinds, v1.TaskKind) }

// Command returns the verb get.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "list resources", ArgsUsage: "KIND [NAME...] | KIND,KIND... | KIND/NAME... | all",
		Description: "KIND is one of " + kindNames() + ", or images, which lists those that any node has or is pulling.\n" +
			"It can also be a kind of your own; get crds lists those. get projects lists all projects with their health.\n" +
			"Examples of selectors: app=web,tier!=db,env in (a,b),present,!absent. Of field selectors:\n" +
			"status.phase=Running,spec.node!=n1. Of paths: .spec.node, .status.conditions[0].reason, .spec.env[*].name,\n" +
			".status.conditions[?(@.status==\"False\")].type. A template is text with paths in braces; several resources form a List:\n" +
			"{range .items[*]}{.metadata.name}{\"\\n\"}{end}.\n" +
			"To follow a rollout, use get tasks -w -o wide: each line ends with the REVISION of the task and its ROLE, which is Canary, or in a\n" +
			"blue-green update Preview before the switch and Standby after it.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: outputFormats},
			&cli.StringFlag{Name: "selector", Aliases: []string{"l"}, Usage: "select by labels"},
			&cli.StringFlag{Name: "field-selector", Usage: "select by fields"},
			&cli.StringFlag{Name: "sort-by", Usage: "sort by the field at this path"},
			&cli.BoolFlag{Name: "show-labels", Usage: "add a column with the labels"},
			&cli.BoolFlag{Name: "no-headers", Usage: "omit the table headers"},
			&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "keep printing changes"},
			resource.ProjectFlag(),
		},
		Action: func(c *cli.Context) error {
			if isImages(c.Args().Slice()) {
				return getImages(p, c)
			}
			catalog := resource.CatalogOf(p, c)
			q, err := parseQuery(catalog, c)
			if err != nil {
				return err
			}
			if err := q.expandCustom(catalog); err != nil {
				return err
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			if q.keys, err = q.project.Keys(c.Context, s, q.keys); err != nil {
				return err
			}
			if slices.Equal(q.kinds, []*meta.Kind{v1.ProjectKind}) {
				return getProjects(p, c, s, q)
			}
			if c.Bool("watch") {
				return watchQuery(p, c.Context, s, q)
			}
			return runGet(p, c, s, q)
		},
	}
}

func kindNames() string {
	return ctl.CommaList(v1.Kinds, func(k *meta.Kind) string {
		if len(k.Short) > 0 {
			return k.Plural + " (" + k.Short[0] + ")"
		}
		return k.Plural
	}) + ", " + resource.AllKinds
}

func newQuery(c *cli.Context, kinds ...*meta.Kind) *query {
	return &query{kinds: kinds, selector: c.String("selector"), project: resource.ProjectOf(c), labels: c.Bool("show-labels"),
		noHeaders: c.Bool("no-headers")}
}

func parseQuery(catalog resource.Catalog, c *cli.Context) (*query, error) {
	q := newQuery(c)
	if _, err := meta.ParseSelector(q.selector); err != nil {
		return nil, ctl.Usagef("%v", err)
	}
	words := c.Args().Slice()
	if len(words) == 0 {
		return nil, ctl.WithHint(ctl.Usagef("missing kind"), "warrenctl get all%s", ctl.When(q.project != "", " --project "+string(q.project)))
	}
	if words[0] == resource.AllKinds {
		if len(words) > 1 {
			return nil, ctl.Usagef("unexpected argument %q after all", words[1])
		}
		q.kinds, q.withKind = ListedKinds(), true
		return q, q.parseOutput(c)
	}
	if q.withKind = strings.Contains(words[0], ","); q.withKind {
		if err := q.parseKinds(catalog, words); err != nil {
			return nil, err
		}
		return q, q.parseOutput(c)
	}
	kind, keys, err := catalog.KeysOf(words)
	if err != nil {
		return nil, err
	}
	if q.keys = keys; kind != nil {
		q.kinds = []*meta.Kind{kind}
	} else {
		q.kinds = resource.KindsOf(keys)
		q.withKind = len(q.kinds) > 1
	}
	if len(keys) > 0 && (q.selector != "" || c.String("field-selector") != "") {
		return nil, ctl.Usagef("use either names or a selector")
	}
	return q, q.parseOutput(c)
}

// parseKinds parses KIND,KIND,...
func (q *query) parseKinds(catalog resource.Catalog, words []string) error {
	if len(words) > 1 {
		return ctl.Usagef("unexpected argument %q after several kinds; use KIND/NAME...", words[1])
	}
	for word := range strings.SplitSeq(words[0], ",") {
		k, err := catalog.KindOf(word)
		if err != nil {
			return err
		}
		if !slices.Contains(q.kinds, k) {
			q.kinds = append(q.kinds, k)
		}
	}
	return nil
}

// expandCustom gives each declared kind a table with its own columns. That of CustomResource is left with the objects
// whose definition is gone, or newer than a watch.
func (q *query) expandCustom(catalog resource.Catalog) error {
	i := slices.Index(q.kinds, v1.CustomResourceKind)
	if i < 0 {
		return nil
	}
	declared, err := catalog.Declared()
	if err != nil {
		return err
	}
	declared = slices.DeleteFunc(slices.Clone(declared), func(k *meta.Kind) bool { return slices.Contains(q.kinds, k) })
	q.kinds, q.withKind = slices.Insert(q.kinds, i, declared...), true
	if len(q.keys) > 0 {
		named := ctl.Collect(q.keys, q.kindOf)
		q.kinds = slices.DeleteFunc(q.kinds, func(k *meta.Kind) bool { return !slices.Contains(named, k) })
		q.withKind = len(q.kinds) > 1
	}
	return nil
}

// ofKind returns the objects that belong in the table of a kind.
func (q *query) ofKind(k *meta.Kind, objects []meta.Object) []meta.Object {
	return slices.DeleteFunc(resource.OfKind(k, objects), func(o meta.Object) bool { return q.kindOf(o.Key()) != k })
}

// kindOf returns the first kind of the query that a stored key belongs to, or nil.
func (q *query) kindOf(key meta.Key) *meta.Kind {
	if i := slices.IndexFunc(q.kinds, func(k *meta.Kind) bool { return resource.IsOfKind(k, key) }); i >= 0 {
		return q.kinds[i]
	}
	return nil
}

// view restricts a store to the query, so that the server sends only what that needs. Objects that leave the view look deleted.
func (q *query) view(s *client.Store) store.Store {
	if len(q.requirements)+len(q.owners) == 0 {
		return q.project.View(s, q.filter())
	}
	return store.View(q.project.View(s, q.filter()), q.matches)
}

// filter returns the part of the query that the server can apply.
func (q *query) filter() client.Filter {
	f := client.Filter{Labels: q.selector, Kinds: ctl.Collect(q.kinds, resource.StoredName)}
	if len(q.keys) == 1 {
		f.Name = q.keys[0].Name
	}
	return f
}

func (q *query) wantsKey(key meta.Key) bool {
	return q.kindOf(key) != nil && (len(q.keys) == 0 || slices.Contains(q.keys, key))
}

// runGet prints the current objects, and reports missing ones as errors afterwards.
func runGet(p *ctl.Program, c *cli.Context, s *client.Store, q *query) error {
	if q.isTaskList() {
		return printTaskList(c.Context, p, s, q)
	}
	var objects []meta.Object
	var missing []error
	if len(q.keys) == 0 {
		all, _, err := q.view(s).List(c.Context)
		if err != nil {
			return err
		}
		objects = all
	}
	for _, key := range q.keys {
		o, err := s.Get(c.Context, key)
		if err != nil {
			missing = append(missing, ctl.ObjectError(key, err))
			continue
		}
		objects = append(objects, o)
	}
	if q.project == "" {
		objects = q.withRefusedKiosk(c.Context, s, objects)
	}
	defer q.noteProbations(c.Context, p, s, objects)
	if q.output == "wide" && slices.Contains(q.kinds, v1.NodeKind) {
		p.Peers = fetchPeers(c.Context, s, "")
	}
	if err := q.loadRollouts(c.Context, s); err != nil {
		return err
	}
	if len(objects) > 0 || len(missing) == 0 {
		if err := printObjects(p, q, objects); err != nil {
			return err
		}
	}
	return errors.Join(missing...)
}

// printObjects prints objects in the requested format.
func printObjects(p *ctl.Program, q *query, objects []meta.Object) error {
	var ordered []meta.Object
	for _, k := range q.kinds {
		ordered = append(ordered, printer.SortedByKind(k, q.ofKind(k, objects))...)
	}
	sortItems(q, ordered)
	switch q.output {
	case "jsonpath":
		if len(q.keys) == 1 {
			return printTemplate(p, q, documentOf(ordered[0]))
		}
		return printTemplate(p, q, jsonpath.Of(printer.ListOf(ordered)))
	case "custom-columns":
		q.withoutHead(q.customTable(ordered...)).Print(p.Out)
		return nil
	case "json", "yaml":
		return printer.Objects(p, q.output, ordered, len(q.keys) == 1)
	case "name":
		for _, o := range ordered {
			p.Printf("%s\n", ctl.RefName(o.Key().Kind, o.Meta().Name))
		}
		return nil
	}
	if len(ordered) == 0 {
		p.Note("%s", q.emptyMessage())
	}
	printTables(p, q, ordered)
	noteOldNodes(p, ordered)
	return nil
}

// noteOldNodes says what to do about the nodes that cannot come back as they are.
func noteOldNodes(p *ctl.Program, objects []meta.Object) {
	for _, o := range objects {
		if n, ok := o.(*v1.Node); ok && n.Status.State == v1.NodeDown {
			if err := policy.CheckRelease(n); err != nil {
				p.Note("%v", err)
			}
		}
	}
}

func (q *query) emptyMessage() string {
	what := "resources"
	if !q.withKind {
		what = q.kinds[0].Plural
	}
	with := ctl.Collect(q.requirements, requirement.String)
	if q.selector != "" {
		with = slices.Insert(with, 0, q.selector)
	}
	const otherSets = " from git, bundles or a kiosk directory; for what you have applied yourself: warrenctl get projects"
	if what == v1.SetKind.Plural && len(with) == 0 && q.project == "" {
		what += otherSets
	}
	return "no " + what + ctl.When(len(with) > 0, " with "+strings.Join(with, ",")) + q.project.Suffix()
}

// printTables prints one table for each kind.
func printTables(p *ctl.Program, q *query, objects []meta.Object) {
	first := true
	for _, k := range q.kinds {
		own := q.ofKind(k, objects)
		if len(own) == 0 {
			continue
		}
		if !first {
			p.Printf("\n")
		}
		first = false
		t := q.table(k, own, p.Now())
		if k == v1.NodeKind && q.output == "wide" {
			t = addPeerColumns(p, t, q.prefix(k))
		}
		q.withoutHead(t).Print(p.Out)
	}
}

// table returns a head and a row for each object of a kind.
func (q *query) table(k *meta.Kind, own []meta.Object, now time.Time) printer.Table {
	if q.headed == nil {
		q.headed = map[*meta.Kind]*meta.Kind{}
	}
	q.headed[k] = printer.KindFor(k, own)
	t := printer.Table{printer.TableHead(q.headed[k], q.output == "wide")}
	if k == v1.TaskKind && q.output == "wide" {
		t[0] = append(t[0], rolloutColumns...)
	}
	for _, o := range own {
		t = append(t, q.row(k, o, now))
	}
	if q.labels {
		t[0] = append(t[0], "LABELS")
	}
	return t
}

func (q *query) row(k *meta.Kind, o meta.Object, now time.Time) []string {
	var r []string
	if t, ok := o.(*v1.Task); ok {
		r = q.rollouts.row(t, q.prefix(k), q.output == "wide", now)
	} else {
		r = printer.TableRow(cmp.Or(q.headed[k], k), o, q.prefixOf(o.Key()), q.output == "wide", now)
	}
	if !q.labels {
		return r
	}
	return append(r, strings.Join(labelTexts(o.Meta().Labels), ","))
}

// withoutHead applies --no-headers.
func (q *query) withoutHead(t printer.Table) printer.Table {
	if q.noHeaders {
		return t[1:]
	}
	return t
}

func (q *query) prefix(k *meta.Kind) string { return q.prefixOf(meta.Key{Kind: k.Name}) }

func (q *query) prefixOf(key meta.Key) string {
	return ctl.When(q.withKind, ctl.RefName(key.Unwrap().Kind, ""))
}

// ListAction returns the action that lists the objects of a kind.
func ListAction(p *ctl.Program, k *meta.Kind) cli.ActionFunc {
	return p.Connected(func(p *ctl.Program, c *cli.Context, s *client.Store) error {
		return runGet(p, c, s, &query{kinds: []*meta.Kind{k}})
	})
}
