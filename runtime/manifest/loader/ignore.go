package loader

import (
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest/textfile"
)

// IgnoreFile names files that are not searched for manifests, as .gitignore does for git.
const IgnoreFile = ".warrenignore"

// rule is a line of such a file. The matcher of go-git is not used: it lets a rule for a directory include the files in it again.
type rule struct {
	dir               string   // absolute
	parts             []string // patterns for the parts of a path below dir
	negated, onlyDirs bool
}

// rules are in the order of their precedence, the last one first.
type rules []rule

// rulesAbove returns the rules of the directories above one, up to the top of its repository. Outside of one there are none: a file in
// /tmp or in a home directory must not decide what is pruned.
func (l *loader) rulesAbove(dir string) (all rules) {
	var above []string
	for dir = l.tree.abs(dir); !l.isTop(dir); above = append(above, dir) {
		if dir == filepath.Dir(dir) {
			return nil
		}
		dir = filepath.Dir(dir)
	}
	for _, dir := range slices.Backward(above) {
		if _, err := l.tree.stat(filepath.Join(dir, IgnoreFile)); !errors.Is(err, fs.ErrPermission) || l.FS != nil { // as after sudo -u
			all = l.withRules(all, dir)
		}
	}
	return all
}

// isTop reports whether a directory is the top of a repository, or of Options.FS.
func (l *loader) isTop(dir string) bool {
	if l.FS != nil {
		return dir == l.tree.root
	}
	_, err := l.tree.stat(filepath.Join(dir, ".git"))
	return err == nil
}

// withRules returns the rules above a directory with its own.
func (l *loader) withRules(above rules, dir string) rules {
	file := filepath.Join(dir, IgnoreFile)
	data, err := l.tree.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return above
	} else if err == nil {
		data, err = textfile.Decode(data)
	}
	if err != nil {
		l.fail(file, 0, "%v", osfile.Cause(err))
		return above
	}
	all := slices.Clip(above)
	for i, line := range strings.Split(string(data), "\n") {
		if r, ok, err := parseRule(line); err != nil {
			l.fail(file, i+1, "%q is not a valid pattern; write them as in .gitignore", line)
		} else if ok {
			r.dir = l.tree.abs(dir)
			all = append(all, r)
		}
	}
	return all
}

func parseRule(line string) (r rule, ok bool, err error) {
	if short := strings.TrimRight(line, " "); strings.HasSuffix(short, `\`) && short != line {
		line = short + " "
	} else {
		line = short
	}
	if line == "" || line[0] == '#' {
		return r, false, nil
	}
	line, r.negated = strings.CutPrefix(line, "!")
	line, r.onlyDirs = strings.CutSuffix(line, "/")
	if !strings.Contains(line, "/") {
		line = "**/" + line
	}
	r.parts = strings.Split(strings.ReplaceAll(strings.TrimPrefix(line, "/"), "[!", "[^"), "/")
	if r.parts[len(r.parts)-1] == "**" { // what is in the directory, not that itself
		r.parts = append(r.parts, "*")
	}
	for _, p := range r.parts {
		if _, err := path.Match(p, ""); err != nil {
			return r, false, err
		}
	}
	return r, true, nil
}

// exclude reports whether the rules exclude an entry of a directory that is searched.
func (all rules) exclude(abs string, isDir bool) bool {
	for _, r := range slices.Backward(all) {
		rel, err := filepath.Rel(r.dir, abs)
		if err == nil && (isDir || !r.onlyDirs) && matches(r.parts, strings.Split(filepath.ToSlash(rel), "/")) {
			return !r.negated
		}
	}
	return false
}

// matches reports whether the parts of a path match patterns, among which ** stands for any number of parts. After a mismatch it is enough
// to give one more part to the last **.
func matches(patterns, parts []string) bool {
	star, taken := -1, 0
	for p, i := 0, 0; i < len(parts) || p < len(patterns); {
		if p < len(patterns) && patterns[p] == "**" {
			star, taken, p = p, i, p+1
			continue
		}
		if p < len(patterns) && i < len(parts) {
			if ok, _ := path.Match(patterns[p], parts[i]); ok { // parseRule has checked it
				p, i = p+1, i+1
				continue
			}
		}
		if taken++; star < 0 || taken > len(parts) {
			return false
		}
		p, i = star+1, taken
	}
	return true
}
