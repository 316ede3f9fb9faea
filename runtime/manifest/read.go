package manifest

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/osfile"
)

// Stdin is the name of the standard input.
const Stdin = "-"

// Reader reads manifests. The zero value reads files and directories.
type Reader struct {
	// Stdin is read for the source "-".
	Stdin io.Reader
	// Recursive includes subdirectories.
	Recursive bool
	// Warn, if not nil, is called for valid input that is probably a mistake.
	Warn func(Problem)
	// Most, if not 0, is the maximum number of objects.
	Most int
	// Values, if not nil, replace ${KEY} in texts.
	Values map[string]string
	// Masked, if not nil, selects the Values for which variables, commands and the contents of Configs get Mask.
	Masked func(name string) bool
	// Files, if not nil, returns the content of spec.files of a Config in a file. Without it that field is a mistake.
	Files func(file string, entries []string) (map[string][]byte, error)
}

// Read reads manifests with the given standard input, see Reader.Read.
func Read(in io.Reader, sources ...string) ([]Document, error) {
	return Reader{Stdin: in}.Read(sources...)
}

// Read reads all objects of the sources: files, directories (*.yaml, *.yml and *.json in any case, except hidden files) and "-" for
// the standard input. If there is any mistake, it returns a *Problems with all of them. Sources without objects result in ErrEmpty.
func (x Reader) Read(sources ...string) ([]Document, error) {
	r := &reader{Reader: x}
	for _, s := range sources {
		r.source(s)
	}
	return r.end(sources...)
}

// Text is a file that was read before.
type Text struct {
	Name string
	Data []byte
}

// Parse is like Read, for texts.
func (x Reader) Parse(texts ...Text) ([]Document, error) {
	r := &reader{Reader: x}
	var names []string
	for _, t := range texts {
		names = append(names, t.Name)
		r.stream(t.Name, bytes.NewReader(t.Data))
	}
	return r.end(names...)
}

func (r *reader) end(sources ...string) ([]Document, error) {
	if r.full() {
		return nil, fmt.Errorf("there are more than %d objects", r.Most)
	}
	r.checkDuplicates()
	if err := r.problems.err(); err != nil {
		return nil, err
	}
	if len(r.docs) == 0 {
		return nil, fmt.Errorf("%s: %w", strings.Join(sources, ", "), ErrEmpty)
	}
	return r.docs, nil
}

// full reports whether there are too many objects already.
func (r *reader) full() bool { return r.Most > 0 && len(r.docs) > r.Most }

type reader struct {
	Reader
	docs     []Document
	problems Problems
	// The last line of the current file, since YAML has more line breaks than editors, and whether it contains variables.
	last      int
	variables bool
	// expanded counts the bytes that were made of the current file.
	expanded int
}

func (r *reader) fail(file string, line int, format string, args ...any) {
	r.problems.add(Problem{File: file, Line: line, Problem: meta.Problem{Reason: fmt.Sprintf(format, args...)}})
}

func (r *reader) source(name string) {
	if name == Stdin {
		r.stream("stdin", r.Stdin)
		return
	}
	info, err := os.Stat(name)
	switch {
	case err != nil && (strings.HasPrefix(name, "https://") || strings.HasPrefix(name, "http://")):
		r.fail(name, 0, "is not a file; to read from there: curl -fsS URL | warrenctl apply -f -")
	case err != nil:
		r.fail(name, 0, "%v", osfile.Cause(err))
	case info.IsDir():
		r.directory(name)
	default:
		r.file(name)
	}
}

func (r *reader) directory(dir string) {
	names, err := list(dir)
	if r.Recursive {
		names, err = listAll(dir)
	}
	if err != nil {
		r.fail(dir, 0, "%v", osfile.Cause(err))
	}
	for _, name := range names {
		if IsManifest(name) {
			r.file(name)
		} else {
			r.fail(name, 0, "is not read, since its name ends in .txt, which Windows may not show; rename it")
		}
	}
}

// list returns the manifests of a directory sorted by name, including files whose names look like a mistake.
func list(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if !IsManifest(path) && !IsManifest(withoutTxt(path)) {
			continue
		}
		// Broken links are included: opening them reports the problem. Directories, pipes and devices are not.
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			continue
		}
		names = append(names, path)
	}
	if len(names) > MaxFiles {
		return nil, fmt.Errorf("holds %d files; at most %d are read", len(names), MaxFiles)
	}
	return names, nil
}

// listAll is like list, but includes subdirectories, except for hidden ones.
func listAll(dir string) ([]string, error) {
	var names []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		if path != dir && strings.HasPrefix(e.Name(), ".") {
			return fs.SkipDir
		}
		here, err := list(path)
		if names = append(names, here...); err == nil && len(names) > MaxFiles {
			err = fmt.Errorf("holds more than %d files; no more are read", MaxFiles)
		}
		return err
	})
	return names, err
}

// EmptyFiles returns the empty manifests of a directory. For Read they are files without objects.
func EmptyFiles(dir string) []string {
	files, _ := list(dir) // Read has reported the error
	return slices.DeleteFunc(files, func(file string) bool {
		info, err := os.Stat(file)
		return err != nil || info.Size() > 0 || !IsManifest(file)
	})
}

// IsManifest reports whether a file is read by its name. Hidden files and backups of editors (.#a.yaml, a.yaml~, #a.yaml#) are not.
func IsManifest(path string) bool {
	name := filepath.Base(path)
	if strings.HasPrefix(name, ".") || strings.HasPrefix(name, "#") {
		return false
	}
	switch strings.ToLower(filepath.Ext(name)) {
	case ".yaml", ".yml", ".json":
		return true
	}
	return false
}

// withoutTxt removes the extension that Notepad adds.
func withoutTxt(path string) string {
	if ext := filepath.Ext(path); strings.EqualFold(ext, ".txt") {
		return strings.TrimSuffix(path, ext)
	}
	return path
}

func (r *reader) file(name string) {
	if r.full() {
		return
	}
	f, err := os.Open(name)
	if err != nil {
		r.fail(name, 0, "%v", osfile.Cause(err))
		return
	}
	defer func() { _ = f.Close() }()
	r.stream(name, f)
}

func (r *reader) stream(name string, in io.Reader) {
	data, err := io.ReadAll(io.LimitReader(in, MaxFile+1))
	switch {
	case err != nil:
		r.fail(name, 0, "%v", osfile.Cause(err))
	case len(data) > MaxFile:
		r.fail(name, 1, "is larger than %s", meta.Bytes(MaxFile))
	default:
		r.bytes(name, data)
	}
}

// checkDuplicates reports objects that were written twice.
func (r *reader) checkDuplicates() {
	first := map[meta.Key]Document{}
	for _, d := range r.docs {
		key := d.Object.Key()
		if f, ok := first[key]; ok {
			r.problems.add(Problem{File: d.File, Line: d.Line, Object: key.String(), Duplicate: true, Problem: meta.Problem{
				Reason: fmt.Sprintf("is given twice; the first is in %s:%d", f.File, f.Line)}})
			continue
		}
		first[key] = d
	}
}
