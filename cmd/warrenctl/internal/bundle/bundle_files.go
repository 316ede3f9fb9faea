package bundle

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
)

// addFiles reads the files of the command, and adds those that the site needs unchanged.
func (x *bundleBuilder) addFiles(c *cli.Context) error {
	o := ctl.LoadOptions(x.Program, c)
	o.Env, o.SendsImages = nil, false // the site has no environment, and converts the files itself
	read, err := ctl.LoadWith(c, sops.WithoutKeys(), o)
	if err != nil {
		return err
	}
	for _, object := range read.Objects() {
		if dir := object.Meta().Annotations[manifest.AnnotationUnreadable]; dir != "" { // the site would take it for empty
			return fmt.Errorf("cannot read the directory %s; make it readable, or name a volume in its place", dir)
		}
	}
	if !read.Converted && len(read.Skipped) == 0 && !slices.ContainsFunc(read.Files, func(f loader.File) bool { return f.Encrypted }) {
		x.objects = read.Objects()
		ctl.PrintRemarks(x.Program, read.Listing)
		return x.addManifests(ctl.FileNames(c), read)
	}
	files, err := x.addTree(ctl.FileNames(c), o, read)
	if err != nil {
		return err
	}
	// Reading them as the site will do shows what depends on this machine.
	atSite := loader.BundleOptions(x.Tree, files)
	atSite.Decrypter = sops.WithoutKeys()
	if read, err = loader.Load(c.Context, atSite, x.Tree.Paths...); err != nil {
		return err
	}
	x.objects = read.Objects()
	ctl.PrintRemarks(x.Program, read.Listing)
	return nil
}

// addManifests adds Warren's manifests as they are, with their paths relative to the arguments.
func (x *bundleBuilder) addManifests(sources []string, read *loader.Result) error {
	added := map[string]string{}
	for _, file := range slices.Concat(read.Manifests, read.Others) { // the others are blank, which the site may object to
		name := filepath.Base(file)
		for _, source := range sources {
			if rel, err := filepath.Rel(source, file); err == nil && filepath.IsLocal(rel) && rel != "." {
				name = rel
			}
		}
		name = bundle.Manifests + filepath.ToSlash(name)
		if was, ok := added[name]; ok && was != file {
			return ctl.Usagef("two files have the same name in the bundle, %s; name their parent directory, with -R", name)
		} else if ok {
			continue
		}
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		added[name] = file
		x.add(name, data)
	}
	return nil
}

// zoneFiles are the only files of this machine that a Compose file can mount. They say nothing about the site.
var zoneFiles = []string{"/etc/localtime", "/etc/timezone"}

// addTree adds files with their paths below the directory that has them all, and returns them so.
func (x *bundleBuilder) addTree(sources []string, o loader.Options, result *loader.Result) (files []loader.File, err error) {
	read := slices.DeleteFunc(slices.Clone(result.Files), func(f loader.File) bool { return slices.Contains(zoneFiles, f.Name) })
	skipped := map[string]bool{}
	for _, name := range result.Skipped {
		abs, _ := filepath.Abs(name) // it has been read
		skipped[abs] = true
	}
	top := filepath.Dir(read[0].Name)
	widen := func(dir string) {
		for !strings.HasPrefix(dir+string(filepath.Separator), top+string(filepath.Separator)) && top != filepath.Dir(top) {
			top = filepath.Dir(top)
		}
	}
	for _, f := range read {
		widen(filepath.Dir(f.Name))
	}
	names := slices.Concat(sources, o.EnvFiles)
	for i := range names {
		if names[i], err = filepath.Abs(names[i]); err != nil {
			return nil, err
		} else if ctl.IsDir(names[i]) {
			widen(names[i])
		}
	}
	within := func(name string) string {
		rel, _ := filepath.Rel(top, name) // on another drive it is "", which is reported as a missing file
		return filepath.ToSlash(rel)
	}
	names = ctl.Collect(names, within)
	x.Tree = &bundle.Tree{Name: filepath.Base(top), Paths: names[:len(sources)], EnvFiles: names[len(sources):], Recursive: o.Recursive,
		Project: o.Project, Profiles: o.Profiles}
	for _, f := range read {
		if skipped[f.Name] { // it may be large or private, but the site has to see that it is there, in case it was a manifest
			f.Data = []byte("{}\n")
		}
		f.Name = within(f.Name)
		files = append(files, f)
		x.add(bundle.Manifests+f.Name, f.Data)
		x.Files[len(x.Files)-1].Mode = f.Mode
	}
	return files, nil
}
