package loader

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
)

// maxFound limits the directories and the YAML and JSON files of a tree.
const maxFound = 20_000

// The files that docker compose reads by itself, in the order of its preference.
var (
	composeFiles  = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	overrideFiles = []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}
)

// search is the search of a directory and those below it.
type search struct {
	*loader
	layer
	top       string
	recursive bool
	values    map[string]string
	// links lead to directories. They are followed last, so that a directory goes by its own name.
	links []link
}

type link struct {
	name  string
	rules rules
}

// directory returns what a directory holds.
func (l *loader) directory(dir string, recursive bool, values map[string]string) layer {
	s := &search{loader: l, top: dir, recursive: recursive, values: values}
	s.enter(dir, l.rulesAbove(dir))
	for i := 0; i < len(s.links); i++ {
		to := s.links[i]
		if at, err := l.tree.real(to.name); err == nil && l.entered[at] {
			l.warn(to.name, "is left out: it is a link to a directory that has been read")
			continue
		}
		l.out.Links = append(l.out.Links, to.name)
		s.enter(to.name, to.rules)
	}
	if len(s.texts) > manifest.MaxFiles {
		l.fail(dir, 0, "holds %d files; at most %d are read", len(s.texts), manifest.MaxFiles)
		return layer{}
	}
	return s.layer
}

// count counts a file or a directory, and reports whether to go on.
func (l *loader) count(name string) bool {
	if l.found++; l.found == maxFound+1 {
		l.fail(name, 0, "is not read: there are more than %d directories and YAML or JSON files; name some in %s", maxFound, IgnoreFile)
	}
	return l.found <= maxFound && l.ctx.Err() == nil
}

func (s *search) enter(dir string, above rules) {
	if !s.count(dir) {
		return
	}
	entries, err := s.tree.ReadDir(dir)
	if err != nil {
		s.fail(dir, 0, "%v", osfile.Cause(err))
		return
	}
	if at, err := s.tree.real(dir); err == nil {
		s.entered[at] = true
	}
	rules := s.withRules(above, dir)
	files, dirs := s.sort(dir, entries, rules)
	if i := slices.IndexFunc(files, s.isKustomization); i >= 0 {
		s.layer.add(s.kustomization(files[i], s.values))
		for _, name := range slices.Delete(files, i, i+1) {
			s.others = append(s.others, other{name: name, unlisted: true})
		}
		return
	}
	s.files(dir, files)
	for _, e := range dirs {
		if name := filepath.Join(dir, e.Name()); e.IsDir() {
			s.enter(name, rules)
		} else {
			s.links = append(s.links, link{name, rules})
		}
	}
}

// sort returns the files of a directory that may be manifests, and the directories to search.
func (s *search) sort(dir string, entries []fs.DirEntry, rules rules) (files []string, dirs []fs.DirEntry) {
	for _, e := range entries {
		name, mode := filepath.Join(dir, e.Name()), e.Type()
		if strings.HasPrefix(e.Name(), ".") || rules.exclude(s.tree.abs(name), e.IsDir()) {
			continue
		}
		if mode&fs.ModeSymlink != 0 {
			info, err := s.tree.stat(name)
			switch {
			case err == nil:
				mode = info.Mode()
			case manifest.IsManifest(name) || s.FS != nil && s.recursive && filepath.Ext(name) == "": // its manifests would be pruned
				s.fail(name, 0, "%v", osfile.Cause(err))
			case s.recursive: // it may have led to a directory of manifests
				s.others = append(s.others, other{name: name})
			}
		}
		switch {
		case mode.IsDir() && s.recursive && !rules.exclude(s.tree.abs(name), true):
			dirs = append(dirs, e)
		case !mode.IsRegular():
		case (manifest.IsManifest(withoutTxt(name)) || isKustomization(name)) && s.count(name):
			files = append(files, name)
		}
	}
	return files, dirs
}

// withoutTxt removes the extension that Notepad adds, and that Windows may not show.
func withoutTxt(name string) string {
	if ext := filepath.Ext(name); strings.EqualFold(ext, ".txt") {
		return strings.TrimSuffix(name, ext)
	}
	return name
}

// files sorts the files of a directory into manifests, a Compose project, and others.
func (s *search) files(dir string, names []string) {
	var composed []string
	for _, name := range names {
		data, err := s.tree.peek(name)
		t := manifest.Text{Name: withoutTxt(name), Data: data}
		switch format := formatOf(t); {
		case t.Name != name:
			if format > ofComments || isKustomization(t.Name) {
				s.others = append(s.others, other{name: name, misnamed: true})
			}
		case isTooLargeForManifest(err) && isJSON(name):
			s.others = append(s.others, other{name: name})
		case err != nil:
			s.others = append(s.others, other{name: name, unreadable: true})
		case format == ofWarren || format == ofKubernetes:
			if t := s.read(name); t != nil {
				s.texts = append(s.texts, s.newText(*t, s.values))
			}
		case format == ofCompose || hasName(name, composeFiles) || hasName(name, overrideFiles):
			composed = append(composed, name)
		case format != ofComments:
			s.others = append(s.others, other{name: name, unreadable: format == unreadable, blank: isBlank(data), empty: len(data) == 0})
		}
	}
	s.project(dir, composed)
}

func isBlank(data []byte) bool { return len(bytes.TrimSpace(data)) == 0 }

func isJSON(name string) bool { return strings.EqualFold(filepath.Ext(name), ".json") }

// project makes a project of the Compose files in a directory, as docker compose does.
func (s *search) project(dir string, names []string) {
	first := func(among []string) []string {
		for _, name := range among {
			if name = filepath.Join(dir, name); slices.Contains(names, name) {
				return []string{name}
			}
		}
		return nil
	}
	if len(names) == 0 {
		return
	}
	p, own := &project{values: s.values}, s.chosenFiles(dir)
	switch main := first(composeFiles); {
	case own != nil:
	case main != nil:
		own = slices.Concat(main, first(overrideFiles))
	case dir == s.top && len(names) == 1 && !hasName(names[0], overrideFiles): // deeper down it may be a template or an example
		own, p.guessed = names, true
	}
	for _, name := range names {
		if !slices.Contains(own, name) {
			s.others = append(s.others, other{name: name, stray: own == nil})
		}
	}
	for _, name := range own {
		if t := s.read(name); t != nil {
			p.files = append(p.files, *t)
		}
	}
	if len(own) > 0 && len(p.files) == len(own) {
		s.projects = append(s.projects, p)
	}
}

// chosenFiles returns the files that COMPOSE_FILE names in the .env of a directory, or nil.
func (s *search) chosenFiles(dir string) (files []string) {
	file := filepath.Join(dir, ".env")
	env, _, _ := compose.ReadEnvFiles(s.tree, s.values, file) // it may be missing, and the project reports all else
	if env["COMPOSE_FILE"] == "" {
		return nil
	}
	for i, name := range strings.Split(env["COMPOSE_FILE"], cmp.Or(env["COMPOSE_PATH_SEPARATOR"], ":")) {
		at := beside(file, name)
		switch _, err := s.tree.stat(at); {
		case err != nil:
			s.fail(file, 0, "COMPOSE_FILE: %s: %v", name, osfile.Cause(err))
		case i == 0 && filepath.Dir(at) != filepath.Dir(file):
			s.fail(file, 0, "COMPOSE_FILE: the first file, %s, has to be in the same directory", name)
		default:
			if files = append(files, at); i > 0 {
				s.included[s.tree.abs(at)] = true
			}
		}
	}
	return files
}

// other is a YAML or JSON file that seems to be no manifest. Whether that is a mistake depends on whether something else uses it.
type other struct {
	name string
	// unreadable is set if it may be a damaged manifest.
	unreadable bool
	// stray is set for a Compose file in a directory without a project, and unlisted for any file beside a kustomization.
	stray, unlisted bool
	// misnamed is set if it would be read without the .txt at the end of its name.
	misnamed bool
	// blank is set if it has only white space, and empty if it has not even that.
	blank, empty bool
}

// settleOthers lists the files that are no manifests, or reports them.
func (l *loader) settleOthers() {
	failed := len(l.problems.List) > 0 // then it is unknown which files would have been used
	read := map[string]bool{}
	for _, name := range l.out.Manifests {
		read[l.tree.abs(name)] = true
	}
	for _, o := range l.others {
		abs := l.tree.abs(o.name)
		used := l.tree.isNeeded(o.name)
		switch {
		case o.unlisted:
			if !used && !failed {
				l.warn(o.name, "is left out: the kustomization beside it does not name it")
			}
			continue
		case o.misnamed:
			if !used && !failed {
				l.fail(o.name, 0, "is not read, since its name ends in .txt, which Windows may not show; rename it, or name it in %s", IgnoreFile)
			}
			continue
		case o.empty:
			l.out.Empty = append(l.out.Empty, o.name)
		case l.included[abs] || l.extended[abs] || read[abs]: // a part of a project, or a patch
			continue
		case used || o.blank:
		case o.unreadable:
			l.explain(o.name)
		case o.stray && !failed:
			l.fail(o.name, 0, "is a Compose file that docker compose would not find; call it compose.yaml, or name it in kustomization.yaml or %s",
				IgnoreFile)
		default:
			l.out.Skipped = append(l.out.Skipped, o.name)
		}
		l.out.Others = append(l.out.Others, o.name)
	}
}

// explain reports why a file is unreadable.
func (l *loader) explain(name string) {
	data, err := l.tree.peek(name)
	t := l.checked(name, data, err)
	if t == nil {
		return
	}
	_, err = manifest.Reader{}.Parse(*t)
	if all := (*manifest.Problems)(nil); errors.As(err, &all) && !manifestWords().Match(data) {
		all.List[len(all.List)-1].Reason += "; if it is not a manifest, name it in " + IgnoreFile
	}
	l.report(name, cmp.Or(err, errors.New("is unreadable")))
}
