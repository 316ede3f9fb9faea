package get

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// ExplainCommand returns the verb explain.
func ExplainCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "explain", Usage: "describe a kind or a field", ArgsUsage: "KIND[.FIELD...]",
		Description: "This needs no node: it describes the fields that this warrenctl knows. Programs can use warrenctl schema.\n" +
			"Fields with a star are required. For a kind of your own, it asks the cluster.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "recursive", Aliases: []string{"r"}, Usage: "include all nested fields"}},
		Action: func(c *cli.Context) error {
			if c.Args().Len() != 1 {
				return ctl.WithHint(ctl.Usagef("missing kind or field"), "warrenctl explain service.spec")
			}
			f, name, err := FindField(resource.CatalogOf(p, c), c.Args().First())
			if err != nil {
				return err
			}
			printField(p, name, f, c.Bool("recursive"))
			return nil
		},
	}
}

// FindField finds KIND.FIELD.FIELD. Marks of list items ([], [0], [*]) are optional.
func FindField(catalog resource.Catalog, text string) (f *meta.Field, name string, err error) {
	parts := strings.Split(text, ".")
	k, err := catalog.KindOf(parts[0])
	if err != nil {
		return nil, "", err
	}
	f, name = v1.Outline(k), k.Name
	if d, _ := catalog.Definition(k.Name); d != nil { // KindOf has read it
		f = declaredOutline(d)
	}
	for _, part := range parts[1:] {
		part, _, _ = strings.Cut(part, "[")
		for f.List() {
			f = f.Item
		}
		next := f.Field(part)
		if f.Map {
			next = f.Item
		}
		if next == nil {
			return nil, "", unknownFieldError(name, f, part)
		}
		f, name = next, name+"."+part
	}
	return f, name, nil
}

func unknownFieldError(name string, f *meta.Field, part string) error {
	known := ctl.Collect(f.Fields, func(x *meta.Field) string { return x.Name })
	if near := meta.Suggest(part, known); near != "" {
		return ctl.Usagef("%s has no field %q; did you mean %q?", name, part, near)
	}
	if len(known) == 0 {
		return ctl.Usagef("%s is %s and has no fields", name, f.Type)
	}
	return ctl.Usagef("%s has no field %q; its fields are %s", name, part, strings.Join(known, ", "))
}

func printField(p *ctl.Program, name string, f *meta.Field, recursive bool) {
	p.Printf("%s\n", name)
	printer.Facts(p, "  ", [][2]string{{"type", f.Type}, {"default", f.EffectiveDefault()}, {"needed", requiredText(f)},
		{"since", ctl.When(f.Since == meta.Release, f.Since)}}...)
	if f.Doc != "" {
		p.Printf("\n%s", wrapText(f.Doc, "  "))
	}
	printEnum(p, f)
	for f.List() {
		f = f.Item
	}
	printer.Section(p, fieldRows(printer.Table{{"FIELD", "TYPE", "DEFAULT", "ABOUT"}}, f, "", recursive))
}

func requiredText(f *meta.Field) string {
	switch {
	case f.System:
		return "no: set by the system"
	case f.Required:
		return "yes"
	}
	return ""
}

func printEnum(p *ctl.Program, f *meta.Field) {
	t := printer.Table{{"VALUE", "MEANING"}}
	for _, c := range f.Enum {
		t = append(t, []string{c.Value, c.Doc})
	}
	printer.Section(p, t)
}

// fieldRows adds a row for each field below f, in the order of the API.
func fieldRows(t printer.Table, f *meta.Field, indent string, recursive bool) printer.Table {
	for _, x := range f.Fields {
		name := x.Name + ctl.When(x.Required && !x.System, "*")
		t = append(t, []string{indent + name, x.Type, x.EffectiveDefault(), firstSentence(x.Doc)})
		inner := x
		for inner.Item != nil {
			inner = inner.Item
		}
		if recursive {
			t = fieldRows(t, inner, indent+"  ", true)
		}
	}
	return t
}

func firstSentence(doc string) string {
	for i := range doc {
		if strings.HasPrefix(doc[i:], ". ") && !strings.HasSuffix(doc[:i], "e.g") {
			return doc[:i+1]
		}
	}
	return doc
}

// textWidth is the maximum width of running text.
const textWidth = 100

// wrapText breaks a text into lines.
func wrapText(text, indent string) string {
	var b strings.Builder
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(line)+1+len(word) > textWidth {
			fmt.Fprintf(&b, "%s%s\n", indent, line)
			line = ""
		}
		line = strings.TrimPrefix(line+" "+word, " ")
	}
	fmt.Fprintf(&b, "%s%s\n", indent, line)
	return b.String()
}
