package warrenctl

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
)

// composeFlags returns the flags of verbs that read Compose files.
func composeFlags() []cli.Flag {
	return []cli.Flag{&cli.StringSliceFlag{Name: "profile", Usage: "for Compose files: include services with this profile; can be repeated"}}
}

func convertCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "convert", Usage: "convert Compose files and Kubernetes manifests to Warren manifests", ArgsUsage: "-f FILE ...",
		Description: "apply reads these files directly. Convert them to use features that Compose lacks: warrenctl help compose",
		Flags: slices.Concat(fileFlags()[:1], composeFlags(), []cli.Flag{
			&cli.StringFlag{Name: "set", Usage: "name of the project (default: from the files or their directory)"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "yaml or json"}}),
		Action: func(c *cli.Context) error {
			form := cmp.Or(c.String("output"), "yaml")
			if form != "yaml" && form != "json" {
				return usagef("unknown output %q; use yaml or json", form)
			}
			objects, err := readObjects(p, c)
			if err == nil && !p.hasConverted() {
				err = usagef("these are Warren manifests already; convert reads Compose files and Kubernetes manifests")
			}
			if err != nil {
				return err
			}
			if form == "json" {
				return writeJSON(p.out, objects, false)
			}
			text, err := manifest.YAML(objects...)
			p.printf("%s", text)
			return err
		},
	}
}

// composeInput holds the Compose files or Kubernetes manifests among the files of a command.
type composeInput struct {
	loaded  bool
	project *compose.Project
	// objects are converted from Kubernetes manifests.
	objects []meta.Object
	err     error
}

// composeProject returns the Compose project in the files of a command, or nil if they are not Compose files.
func composeProject(p *program, c *cli.Context) (*compose.Project, error) {
	if x := &p.compose; !x.loaded {
		x.loaded = true
		texts, err := readComposeTexts(p, fileNames(c))
		if err == nil && len(texts) > 0 && kubernetes.Detect(texts[0].Data) {
			x.objects, err = kubernetes.Load(texts)
			texts = nil
		}
		if x.err = err; len(texts) == 0 || err != nil {
			return nil, err
		}
		x.project, x.err = compose.Load(c.Context, texts, compose.Options{Name: c.String("set"), Env: os.Environ(), Profiles: c.StringSlice("profile")})
		if x.err == nil {
			for _, r := range x.project.Warnings {
				p.note("warning: %s", r)
			}
		}
	}
	return p.compose.project, p.compose.err
}

// readComposeTexts reads the files if one of them is a Compose file. The others may be overrides.
func readComposeTexts(p *program, files []string) (texts []manifest.Text, err error) {
	found, theirs := "", 0
	for _, name := range files {
		t := manifest.Text{Name: name}
		if name == manifest.Stdin {
			t.Name = "stdin"
			t.Data, _ = io.ReadAll(io.LimitReader(p.in, manifest.MaxFile+1))
			p.in = io.MultiReader(bytes.NewReader(t.Data), p.in)
		} else if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() && info.Size() <= manifest.MaxFile {
			t.Data, _ = os.ReadFile(name) // the manifest reader reports errors
		}
		if compose.Detect(t.Data) {
			found = t.Name
		}
		if kubernetes.Detect(t.Data) {
			theirs++
		}
		texts = append(texts, t)
	}
	switch {
	case theirs > 0 && theirs == len(texts):
		return texts, nil
	case found == "":
		return nil, nil
	}
	for _, t := range texts {
		if t.Data == nil || bytes.Contains(t.Data, []byte("apiVersion: warren.io/")) {
			return nil, usagef("%s is a Compose file, but %s is not; apply them separately", found, t.Name)
		}
	}
	return texts, nil
}

// projectObjects returns the objects for a verb. Like docker compose down, delete keeps the volumes.
func projectObjects(c *cli.Context, project *compose.Project) ([]meta.Object, error) {
	switch c.Command.Name {
	case "create": // bundle create, which packs files unchanged
		return nil, withHint(usagef("a bundle cannot contain Compose files"), "warrenctl convert -f %s > stack.yaml", fileNames(c)[0])
	case "delete":
		return slices.DeleteFunc(slices.Clone(project.Objects), func(o meta.Object) bool { return o.Key().Kind == v1.VolumeKind.Name }), nil
	}
	return project.Objects, nil
}

// hasConverted reports whether the files that were read are Compose files or Kubernetes manifests.
func (p *program) hasConverted() bool { return p.compose.project != nil || p.compose.objects != nil }
