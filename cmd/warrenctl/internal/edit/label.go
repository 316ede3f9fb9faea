package edit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/policy/routing"
)

// LabelCommand returns the verb label.
func LabelCommand(p *ctl.Program) *cli.Command {
	command := metadataCommand(p, "label", "set or remove labels, on all objects or none", "labelled",
		"These are the service's own labels; for labels on its tasks set spec.labels. Applying a file restores the labels in the file.",
		func(m *meta.Metadata) *map[string]string { return &m.Labels })
	command.Description += "\nsite/NAME labels a site at the relay; see warrenctl help sites."
	labelObjects := command.Action
	command.Action = func(c *cli.Context) error {
		if kind, _, _ := strings.Cut(c.Args().First(), "/"); isSiteKind(kind) {
			return labelSites(p, c)
		}
		return labelObjects(c)
	}
	return command
}

// AnnotateCommand returns the verb annotate.
func AnnotateCommand(p *ctl.Program) *cli.Command {
	return metadataCommand(p, "annotate", "set or remove annotations, on all objects or none", "annotated",
		"Annotations can hold any text and cannot be used in selectors. Applying a file restores the annotations in the file.",
		func(m *meta.Metadata) *map[string]string { return &m.Annotations })
}

// metadataCommand returns the command that writes labels or annotations.
func metadataCommand(p *ctl.Program, verb, usage, done, about string, of func(*meta.Metadata) *map[string]string) *cli.Command {
	return &cli.Command{
		Name: verb, Usage: usage, ArgsUsage: "KIND/NAME... | KIND NAME... | KIND -l SELECTOR|--all KEY=VALUE... KEY-...",
		Description: about + "\nKEY- removes the key.",
		Flags:       append(resource.SelectionFlags(), &cli.BoolFlag{Name: "overwrite", Usage: "replace existing values"}),
		Action: func(c *cli.Context) error {
			x, marks, err := parseMetadataChanges(p, c, verb)
			if err != nil {
				return err
			}
			s, keys, err := x.Resolve(p, c)
			if err != nil {
				return err
			}
			return resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
				return done, applyMetadataChanges(of(o.Meta()), marks, ctl.RefName(o.Key().Kind, o.Key().Name), c.Bool("overwrite"))
			})
		},
	}
}

// metadataChange is KEY=VALUE, or KEY- to remove it.
type metadataChange struct {
	key, value string
	remove     bool
}

// isReserved reports whether only Warren and its commands write a key. A retry, a move to another project,
// a confinement, and opening a route or a host have no command of their own.
func isReserved(verb, key string) bool {
	requests := []string{v1.AnnotationJobRetry, v1.AnnotationProject, projects.AnnotationConfines,
		routing.Annotation, routing.AnnotationClosedHosts}
	isRequest := verb == "annotate" && slices.Contains(requests, key)
	return strings.HasPrefix(key, "warren.io/") && !isRequest
}

// splitMetadataChanges separates names from changes: names have no '=' and do not end with '-'.
func splitMetadataChanges(c *cli.Context, verb string) (names []string, marks []metadataChange, err error) {
	for _, w := range c.Args().Slice() {
		key, value, set := strings.Cut(w, "=")
		key, remove := strings.CutSuffix(key, "-")
		switch {
		case set && remove:
			return nil, nil, ctl.Usagef("%q both sets and removes a value", w)
		case !set && !remove:
			names = append(names, w)
			continue
		case key == "":
			return nil, nil, ctl.Usagef("%q has no key", w)
		case isReserved(verb, key):
			return nil, nil, ctl.Usagef("%s is reserved for warren; choose another key", key)
		case key == v1.AnnotationProject && meta.CheckName(value) != "": // the server would put a removed one back
			return nil, nil, ctl.Usagef("%s needs the name of a project; an object can move to another one, but not to none", key)
		}
		marks = append(marks, metadataChange{key, value, remove})
	}
	return names, marks, nil
}

func parseMetadataChanges(p *ctl.Program, c *cli.Context, verb string) (*resource.Selection, []metadataChange, error) {
	names, marks, err := splitMetadataChanges(c, verb)
	if err != nil {
		return nil, nil, err
	}
	example := "warrenctl " + verb + " service/NAME KEY=VALUE"
	x, err := resource.ParseSelectionIn(resource.CatalogOf(p, c), c, names, example)
	if err == nil {
		err = x.CheckWritable()
	}
	if err == nil && len(marks) == 0 {
		err = ctl.WithHint(ctl.Usagef("%s needs KEY=VALUE, or KEY- to remove one", verb), "%s", example)
	}
	return x, marks, err
}

// applyMetadataChanges changes a map. It replaces existing values only if overwrite is set.
func applyMetadataChanges(to *map[string]string, marks []metadataChange, name string, overwrite bool) error {
	for _, m := range marks {
		was, there := (*to)[m.key]
		switch {
		case m.remove:
			delete(*to, m.key)
			continue
		case there && was != m.value && !overwrite:
			return ctl.WithHint(fmt.Errorf("%s already has %s=%s", name, m.key, was), "--overwrite")
		case *to == nil:
			*to = map[string]string{}
		}
		(*to)[m.key] = m.value
	}
	return nil
}
