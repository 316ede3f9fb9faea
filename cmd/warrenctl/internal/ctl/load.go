package ctl

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
	"warren.io/warren/runtime/store"
)

// ComposeFlags returns the flags of verbs that read Compose files.
func ComposeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "profile", Usage: "for Compose files: include services with this profile; can be repeated"},
		&cli.StringSliceFlag{Name: "env-file", Usage: "take the values of ${KEY} from this `FILE`; can be repeated"},
	}
}

// KustomizeFlags returns kubectl's -k. It is -f for a directory that must have a kustomization.
func KustomizeFlags() []cli.Flag {
	return []cli.Flag{&cli.StringSliceFlag{Name: "kustomize", Aliases: []string{"k"}, Usage: "read the kustomization in this `DIR`, in place of -f"}}
}

func checkKustomize(c *cli.Context) error {
	for _, dir := range c.StringSlice("kustomize") {
		has := func(name string) bool {
			_, err := os.Stat(filepath.Join(dir, name))
			return !errors.Is(err, os.ErrNotExist) // the loader reports other errors
		}
		switch {
		case c.IsSet("file") || c.Bool("recursive"):
			return Usagef("-k cannot be used with -f or -R")
		case !IsDir(dir):
			return fmt.Errorf("-k: %q is not a local directory; name the one that has kustomization.yaml", dir)
		case !has("kustomization.yaml") && !has("kustomization.yml") && !has("Kustomization"):
			return WithHint(fmt.Errorf("-k: %s has no kustomization.yaml", dir), "-f, to read all manifests in it")
		}
	}
	return nil
}

// LoadOptions returns how a command reads its files.
func LoadOptions(p *Program, c *cli.Context) loader.Options {
	o := loader.Options{Stdin: p.In, Recursive: c.Bool("recursive"), Env: os.Environ(), EnvFiles: c.StringSlice("env-file"),
		Profiles: c.StringSlice("profile"), Project: c.String("set"), SendsImages: true}
	o.AsCommitted = c.Command.Name == "diff" && strings.HasPrefix(c.String("set"), v1.GitSetPrefix) // it previews a push
	if p.Listed != nil {
		o.Values = p.Listed.Values
	}
	return o
}

// Load reads the files of a command, and prints what is remarkable about them.
func Load(p *Program, c *cli.Context) (*loader.Result, error) {
	return load(p, c, nil)
}

// LoadToApply is Load, but compares the files with what the cluster has.
func LoadToApply(p *Program, c *cli.Context) (*loader.Result, error) {
	return load(p, c, func() (store.Store, error) { return p.Client(c) })
}

// LoadToDelete is Load without the warnings, which are about running the files. Those about no key stay: a variable
// that is not set, for one, may change which objects are meant.
func LoadToDelete(p *Program, c *cli.Context) (*loader.Result, error) {
	read, err := LoadWith(c, UserDecrypter(p), LoadOptions(p, c))
	p.explainEmptyCells(err)
	if err == nil {
		read.Warnings = slices.DeleteFunc(read.Warnings, func(w manifest.Problem) bool { return w.Path != "" })
		PrintRemarks(p, read.Listing)
	}
	return read, err
}

// UserDecrypter returns the reader of files that uses the keys of the user.
func UserDecrypter(p *Program) *sops.Decrypter {
	return sops.NewDecrypter(func() (sops.Keys, error) { return sops.UserKeys(p.Getenv) })
}

func load(p *Program, c *cli.Context, connect func() (store.Store, error)) (*loader.Result, error) {
	read, err := readFiles(p, c, connect)
	if err == nil && p.Listed != nil {
		err = checkAllSet(read)
	}
	if err == nil {
		err = read.CheckAllSet(c.Context)
	}
	p.explainEmptyCells(err)
	if err == nil {
		read.Warnings = slices.DeleteFunc(read.Warnings, func(w manifest.Problem) bool { return p.IsBrief && w.IsMinor })
		shown := read.Listing
		if connect != nil { // the plan lists these together, for the nodes that need them
			asksNode := func(w manifest.Problem) bool { return w.Asks.HostPath != "" || w.Asks.DeviceClass != "" }
			read.Warnings = slices.DeleteFunc(read.Warnings, asksNode)
			shown.Warnings = slices.DeleteFunc(slices.Clone(read.Warnings), func(w manifest.Problem) bool { // apply may build
				return slices.ContainsFunc(read.Builds(), func(b compose.Build) bool { return b.Path == w.Path })
			})
		}
		PrintRemarks(p, shown)
	}
	return read, err
}

func readFiles(p *Program, c *cli.Context, connect func() (store.Store, error)) (*loader.Result, error) {
	if p.Upload != nil {
		return p.Upload.load(c.Context, connect)
	}
	o := LoadOptions(p, c)
	o.Site.Connect = connect
	return LoadWith(c, UserDecrypter(p), o)
}

// LoadWith reads the files of a command with other options.
func LoadWith(c *cli.Context, d *sops.Decrypter, o loader.Options) (*loader.Result, error) {
	files := FileNames(c)
	switch {
	case len(files) == 0 && c.Args().Present():
		return nil, WithHint(Usagef("%s needs -f before a file", c.Command.Name), "warrenctl %s -f %s", c.Command.Name, c.Args().First())
	case len(files) == 0:
		return nil, WithHint(Usagef("%s needs files", c.Command.Name), "warrenctl %s -f FILE|DIR|-", c.Command.Name)
	case c.Args().Present():
		return nil, Usagef("unexpected argument %q; each file needs its own -f", c.Args().First())
	}
	if err := checkKustomize(c); err != nil {
		return nil, err
	}
	o.Decrypter = d
	read, err := loader.Load(c.Context, o, files...)
	if errors.Is(err, manifest.ErrEmpty) && !o.Recursive && slices.ContainsFunc(files, IsDir) {
		err = WithHint(err, "-R, if the files are in subdirectories")
	}
	return read, err
}

// PrintRemarks prints the warnings about files, and which were passed over.
func PrintRemarks(p *Program, l manifest.Listing) {
	for _, w := range l.Warnings {
		p.Note("warning: %s", w)
	}
	if len(l.Skipped) > 0 {
		p.Note("skipped files that are not manifests: %s", strings.Join(l.Skipped, ", "))
	}
}
