package get

import (
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// maxEvents limits the events in the output.
const maxEvents = 10

// DescribeCommand returns the verb describe.
func DescribeCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "describe", Usage: "show everything about a resource and what belongs to it", ArgsUsage: "KIND/NAME... | KIND [NAME...] | KIND -l SELECTOR",
		Description: "A kind without names describes all its objects. The kind can be omitted.",
		Flags:       resource.SelectionFlags(),
		Action: func(c *cli.Context) error {
			words, catalog := c.Args().Slice(), resource.CatalogOf(p, c)
			if len(words) == 1 && catalog.IsName(words[0]) && !c.IsSet("selector") && !c.Bool("all") {
				return describeByName(p, c, words[0])
			}
			if kind, keys, err := catalog.KeysOf(words); err == nil && kind != nil && len(keys) == 0 && !c.IsSet("selector") {
				_ = c.Set("all", "true")
			}
			x, err := resource.ParseSelectionIn(catalog, c, words, "warrenctl describe service/NAME")
			if err != nil {
				return err
			}
			s, keys, err := x.Resolve(p, c)
			if err != nil || len(keys) == 0 {
				return err
			}
			return describeKeys(p, c, s, keys)
		},
	}
}

func describeByName(p *ctl.Program, c *cli.Context, name string) error {
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	key, err := resource.FindByName(c.Context, s, name)
	if err != nil {
		return err
	}
	return describeKeys(p, c, s, []meta.Key{key})
}

func describeKeys(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	related, _, err := s.List(c.Context)
	if err != nil {
		return err
	}
	p.Pulls = images.FetchPulls(c.Context, s)
	var missing []error
	first, d := true, newDescriber(p, related)
	for _, key := range keys {
		o, isListed := d.snapshot().Get(key)
		var err error
		if !isListed { // the answer says why
			o, err = s.Get(c.Context, key)
		}
		if key.Kind == v1.ProjectKind.Name && errors.Is(err, store.ErrNotFound) {
			if state := stateOfProject(p, key.Name, related); state != nil {
				o, err = state.object, nil
			}
		}
		if err != nil {
			missing = append(missing, ctl.ObjectError(key, err))
			continue
		}
		if !first {
			p.Printf("\n")
		}
		first = false
		if n, ok := o.(*v1.Node); ok && n.Status.State != v1.NodeDown {
			p.Peers = fetchPeers(c.Context, s, key.Name)
		}
		d.print(o, hasHiddenParts(key) && resource.IsLimited(c.Context, s))
	}
	return errors.Join(missing...)
}

// hasHiddenParts reports whether a user who is limited to projects sees only a part of what describes an object.
func hasHiddenParts(key meta.Key) bool {
	return key.Kind == v1.NodeKind.Name || key.Kind == v1.ProjectKind.Name
}

// print prints the spec and status of an object, then tables of related objects.
func (d describer) print(o meta.Object, isPartial bool) {
	p, related, key := d.p, d.related, o.Key().Unwrap()
	p.Printf("%s %s\n", key.Kind, key.Name)
	printer.Facts(p, "  ", d.facts(o)...)
	printConditions(p, resource.ConditionsOf(o))
	if n, ok := o.(*v1.Node); ok {
		d.printNodeResources(n)
		if isPartial {
			p.Note("note: the node's settings, and the tasks and reservations of other projects, are hidden from you")
		} else {
			printSettings(p, n, related)
		}
		printPeers(p)
	}
	if cluster, ok := o.(*v1.Cluster); ok {
		printSettingsRules(p, cluster)
	}
	if key.Kind == v1.ProjectKind.Name {
		printProject(p, key.Name, related)
	}
	d.printTasks(o)
	d.printRecentEvents(o)
}

// Facts returns the names and values with which describe begins. Values may be empty.
func Facts(p *ctl.Program, o meta.Object, related []meta.Object) [][2]string {
	return newDescriber(p, related).facts(o)
}

func (d describer) facts(o meta.Object) [][2]string {
	lines := commonLines(d.p, o)
	if facts := DescriptorOf(o.Key().Kind).facts; facts != nil {
		lines = append(lines, facts(d, o)...)
	}
	return lines
}

func commonLines(p *ctl.Program, o meta.Object) [][2]string {
	m := o.Meta()
	out := [][2]string{{"labels", formatLabels(m.Labels)}, {"annotations", formatLabels(m.Annotations)}}
	if !m.Created.IsZero() {
		out = append(out, [2]string{"created", v1.Age(m.Created, p.Now()) + " ago"})
	}
	if !m.Deleted.IsZero() {
		out = append(out, [2]string{"being deleted", "since " + v1.Age(m.Deleted, p.Now()) + ", waiting for " + strings.Join(m.Finalizers, ", ")})
	}
	if _, task := o.(*v1.Task); m.Owner.Name != "" && !task { // the output has its service already
		out = append(out, [2]string{"owner", ctl.RefName(m.Owner.Kind, m.Owner.Name)})
	}
	return out
}

func labelTexts(m map[string]string) []string {
	return ctl.Collect(meta.SortedKeys(m), func(k string) string { return k + "=" + m[k] })
}

func formatLabels(m map[string]string) string { return strings.Join(labelTexts(m), ", ") }

func printConditions(p *ctl.Program, all meta.Conditions) {
	t := printer.Table{{"CONDITION", "STATUS", "SINCE", "REASON", "MESSAGE"}}
	for _, c := range all {
		t = append(t, []string{c.Type, string(c.Status), v1.Age(c.TransitionTime, p.Now()), c.Reason, c.Message})
	}
	printer.MessageSection(p, t)
}
