package ctl

import (
	"bytes"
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

// ComposeFlags returns the flags of verbs that read Compose files.
func ComposeFlags() []cli.Flag {
	return []cli.Flag{&cli.StringSliceFlag{Name: "profile", Usage: "for Compose files: include services with this profile; can be repeated"}}
}

// composeInput holds the Compose files or Kubernetes manifests among the files of a command.
type composeInput struct {
	loaded  bool
	project *compose.Project
	// objects are converted from Kubernetes manifests.
	objects []meta.Object
	err     error
}

// ComposeProject returns the Compose project in the files of a command, or nil if they are not Compose files.
func ComposeProject(p *Program, c *cli.Context) (*compose.Project, error) {
	if x := &p.compose; !x.loaded {
		x.loaded = true
		texts, err := readComposeTexts(p, FileNames(c))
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
				p.Note("warning: %s", r)
			}
		}
	}
	return p.compose.project, p.compose.err
}

// readComposeTexts reads the files if one of them is a Compose file. The others may be overrides.
func readComposeTexts(p *Program, files []string) (texts []manifest.Text, err error) {
	found, theirs := "", 0
	for _, name := range files {
		t := manifest.Text{Name: name}
		if name == manifest.Stdin {
			t.Name = "stdin"
			t.Data, _ = io.ReadAll(io.LimitReader(p.In, manifest.MaxFile+1))
			p.In = io.MultiReader(bytes.NewReader(t.Data), p.In)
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
			return nil, Usagef("%s is a Compose file, but %s is not; apply them separately", found, t.Name)
		}
	}
	return texts, nil
}

// projectObjects returns the objects for a verb. Like docker compose down, delete keeps the volumes.
func projectObjects(c *cli.Context, project *compose.Project) ([]meta.Object, error) {
	switch c.Command.Name {
	case "create": // bundle create, which packs files unchanged
		return nil, WithHint(Usagef("a bundle cannot contain Compose files"), "warrenctl convert -f %s > stack.yaml", FileNames(c)[0])
	case "delete":
		return slices.DeleteFunc(slices.Clone(project.Objects), func(o meta.Object) bool { return o.Key().Kind == v1.VolumeKind.Name }), nil
	}
	return project.Objects, nil
}

// HasConverted reports whether the files that were read are Compose files or Kubernetes manifests.
func (p *Program) HasConverted() bool { return p.compose.project != nil || p.compose.objects != nil }
