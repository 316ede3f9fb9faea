package resource

import (
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
)

// Selection is what a verb applies to: named objects, objects with labels, or all objects of a kind.
type Selection struct {
	verb   string
	kind   *meta.Kind // nil if every name has its kind
	Keys   []meta.Key // nil before Resolve
	labels string
	// project is where names are looked up, and objects selected.
	project Project
	// SkipDeleted omits objects that are being deleted, unless they are named.
	SkipDeleted bool
	// skipTools omits the services that may run only on request.
	skipTools bool
}

// SelectionFlags returns the flags that replace names.
func SelectionFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "selector", Aliases: []string{"l"}, Usage: "select objects of this kind by their labels"},
		&cli.BoolFlag{Name: "all", Usage: "select all objects of the kind"},
	}
}

// ParseSelection is ParseSelectionIn for verbs that apply only to built-in kinds.
func ParseSelection(c *cli.Context, words []string, example string) (*Selection, error) {
	return ParseSelectionIn(Catalog{}, c, words, example)
}

// ParseSelectionIn parses the words of the command line that name something.
func ParseSelectionIn(catalog Catalog, c *cli.Context, words []string, example string) (*Selection, error) {
	kind, keys, err := catalog.KeysOf(words)
	x := &Selection{verb: c.Command.Name, kind: kind, Keys: keys, labels: c.String("selector"), project: ProjectOf(c)}
	if x.verb == "wait" {
		x.verb = "wait for"
	}
	labels, every := c.IsSet("selector"), c.Bool("all")
	switch {
	case err != nil:
		return nil, err
	case labels && every:
		return nil, ctl.Usagef("use either --selector or --all")
	case (labels || every) && len(keys) > 0:
		return nil, ctl.Usagef("use either names or --selector and --all")
	case (labels || every) && kind == nil:
		return nil, ctl.WithHint(ctl.Usagef("%s: missing kind", x.verb), "warrenctl %s services with the same flags", c.Command.Name)
	case labels && strings.TrimSpace(x.labels) == "":
		return nil, ctl.WithHint(ctl.Usagef("the selector is empty"), "--all to select all")
	case labels:
		if _, err := meta.ParseSelector(x.labels); err != nil {
			return nil, ctl.Usagef("%v", err)
		}
	case every:
	case len(keys) == 0 && kind != nil:
		return nil, ctl.WithHint(ctl.Usagef("%s: missing names of %s", x.verb, kind.Plural), "names, --selector app=web or --all")
	case len(keys) == 0:
		return nil, ctl.WithHint(ctl.Usagef("%s: missing names", x.verb), "%s", example)
	}
	return x, nil
}

// Selection returns all objects of a kind in the project, but no service that MayBeTool.
func (j Project) Selection(kind *meta.Kind) *Selection {
	return &Selection{kind: kind, project: j, skipTools: true}
}

// Kinds returns the kinds of the selected objects.
func (x *Selection) Kinds() []*meta.Kind {
	if x.kind != nil {
		return []*meta.Kind{x.kind}
	}
	return KindsOf(x.Keys)
}

// CheckWritable returns an error if users cannot change these kinds.
func (x *Selection) CheckWritable() error {
	for _, k := range x.Kinds() {
		switch {
		case k == v1.TaskKind:
			return ctl.WithHint(ctl.Usagef("%s are managed by the cluster according to their service", k.Plural),
				"warrenctl edit service/NAME, where spec.labels are those of its tasks")
		case !k.UserWritable():
			return ctl.Usagef("%s are managed by the cluster and cannot be changed", k.Plural)
		}
	}
	return nil
}

// CheckDeletable returns an error if users cannot delete these kinds.
func (x *Selection) CheckDeletable() error {
	for _, k := range x.Kinds() {
		if !k.UserWrites && !k.UserDeletes {
			return ctl.Usagef("%s are managed by the cluster and cannot be deleted", k.Plural)
		}
	}
	return nil
}

// Resolve connects to the node and returns the keys of the selected objects. If there are none it prints a message, which is not
// an error, unless a project lacks the kind altogether.
func (x *Selection) Resolve(p *ctl.Program, c *cli.Context) (*client.Store, []meta.Key, error) {
	s, err := p.Client(c)
	if err != nil {
		return nil, nil, err
	}
	if len(x.Keys) > 0 {
		keys, err := x.project.Keys(c.Context, s, x.Keys)
		return s, keys, err
	}
	all, _, err := x.project.View(s, client.Filter{Kinds: []string{StoredName(x.kind)}, Labels: x.labels}).List(c.Context)
	if err != nil {
		return nil, nil, err
	}
	var keys []meta.Key
	for _, o := range printer.SortedByKind(x.kind, OfKind(x.kind, all)) {
		if svc, ok := o.(*v1.Service); ok && x.skipTools && MayBeTool(svc) {
			continue
		}
		if !x.SkipDeleted || o.Meta().Deleted.IsZero() {
			keys = append(keys, o.Key())
		}
	}
	switch {
	case len(keys) > 0:
	case x.labels != "":
		p.Note("no %s with %s%s", x.kind.Plural, x.labels, x.project.Suffix())
	case x.project != "":
		return s, nil, x.project.Lacks(x.kind.Plural)
	default:
		p.Note("no %s", x.kind.Plural)
	}
	return s, keys, nil
}
