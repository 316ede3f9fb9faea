package get

import (
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/jsonpath"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/host"
)

// imageList is what -o json and yaml print.
type imageList struct {
	APIVersion string              `json:"apiVersion"`
	Kind       string              `json:"kind"`
	Items      []host.ClusterImage `json:"items"`
}

// isImages reports whether the arguments of get ask for images: all, or some by name, also in the form that -o name prints.
func isImages(words []string) bool {
	if len(words) == 0 {
		return false
	}
	kind, _, _ := strings.Cut(words[0], "/")
	return strings.EqualFold(kind, "images") || strings.EqualFold(kind, "image")
}

// getImages lists the images that any node has or is pulling.
func getImages(p *ctl.Program, c *cli.Context) error {
	for _, f := range []string{"selector", "field-selector", "show-labels", "project"} {
		if c.IsSet(f) {
			return ctl.Usagef("images do not support --%s", f)
		}
	}
	q := &query{others: []*meta.Field{meta.OutlineOf("Image", host.ClusterImage{})}, noHeaders: c.Bool("no-headers")}
	if err := q.parseOutput(c); err != nil {
		return err
	}
	if c.Bool("watch") && (q.output != "" || c.Args().Len() > 1 || strings.Contains(c.Args().First(), "/")) {
		return ctl.Usagef("use --watch without --output and names for images")
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	if c.Bool("watch") {
		return images.Watch(p, c.Context, s, q.noHeaders)
	}
	chosen, err := images.Find(p, c.Context, s, c.Args().Slice())
	if err != nil {
		return err
	}
	sortItems(q, chosen)
	return printClusterImages(p, q, chosen)
}

func printClusterImages(p *ctl.Program, q *query, items []host.ClusterImage) error {
	list := imageList{meta.APIVersion, meta.ListKind, items}
	t := printer.Table{images.TableHead}
	switch q.output {
	case "jsonpath":
		return printTemplate(p, q, jsonpath.Of(list))
	case "json", "yaml":
		return printer.Document(p, q.output, list)
	case "name":
		for _, i := range items {
			p.Printf("image/%s\n", i.Name)
		}
		return nil
	case "custom-columns":
		t = q.customTable()
		for _, i := range items {
			t = append(t, q.customRow(i))
		}
	default:
		if len(items) == 0 {
			p.Note("no images")
		}
		t = append(t, images.TableRows(p, items, q.output == "wide")...)
	}
	q.withoutHead(t).Print(p.Out)
	return nil
}
