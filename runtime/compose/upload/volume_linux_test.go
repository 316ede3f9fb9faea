package upload

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// files are contents by path. "/" stands for a directory, and "-> x" for a link.
type files map[string]string

func (all files) writeTar(w io.Writer) error {
	out := tar.NewWriter(w)
	all = maps.Clone(all)
	all["."] = "/"
	for _, name := range slices.Sorted(maps.Keys(all)) {
		h, text := &tar.Header{Name: name, Mode: 0o755, Uid: os.Getuid(), Gid: os.Getgid()}, ""
		switch target, isLink := strings.CutPrefix(all[name], "-> "); {
		case isLink:
			h.Typeflag, h.Linkname = tar.TypeSymlink, target
		case target == "/":
			h.Typeflag = tar.TypeDir
		default:
			h.Size, text = int64(len(target)), target
			if !strings.HasPrefix(text, "#!") {
				h.Mode = 0o644
			}
		}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.WriteString(out, text); err != nil {
			return err
		}
	}
	return out.Close()
}

func (all files) archive(t *testing.T) Archive {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	must(t, all.writeTar(w), w.Close())
	return FromGzip(packed.Bytes())
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// site is a volume with tasks.
type site struct {
	*testing.T
	Volume
	lastTask int64
}

func newSite(t *testing.T, first files) *site {
	s := &site{T: t, Dir: t.TempDir(), StateFile: filepath.Join(t.TempDir(), "state")}
	r := s.request(first)
	r.IsFilled = true
	must(t, Extract(r.Archive, s.Dir, r.User))
	_, err := s.Update(r)
	must(t, err)
	return s
}

func (s *site) request(all files) Request {
	s.lastTask++
	return Request{Archive: all.archive(s.T), Task: s.lastTask, Volume: 1, User: Owner{os.Getuid(), os.Getgid()}}
}

// write does what a task would. An empty content removes a path.
func (s *site) write(all files) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		at := filepath.Join(s.Dir, name)
		must(s.T, os.RemoveAll(at))
		switch target, isLink := strings.CutPrefix(all[name], "-> "); {
		case isLink:
			must(s.T, os.Symlink(target, at))
		case target == "/":
			must(s.T, os.Mkdir(at, 0o755))
		case target != "":
			must(s.T, os.WriteFile(at, []byte(target), 0o644))
		}
	}
}

func (s *site) read() files {
	all := files{}
	must(s.T, filepath.WalkDir(s.Dir, func(at string, e fs.DirEntry, err error) error {
		name, _ := filepath.Rel(s.Dir, at)
		switch {
		case err != nil || name == ".":
		case e.IsDir():
			all[name] = "/"
		case e.Type() == fs.ModeSymlink:
			target, _ := os.Readlink(at)
			all[name] = "-> " + target
		default:
			text, _ := os.ReadFile(at)
			all[name] = string(text)
		}
		return err
	}))
	return all
}

func (s *site) expect(want files) {
	s.Helper()
	if got := s.read(); !maps.Equal(got, want) {
		s.Fatalf("the volume has %v, want %v", got, want)
	}
}

// ask does what warrenctl does before its commit.
func (s *site) ask(next files, r Resolution) Answer {
	index, err := next.archive(s.T).Index()
	must(s.T, err)
	a, err := index.Compare(r, s.Compare)
	must(s.T, err)
	return a
}

func (s *site) deploy(next files) {
	s.Helper()
	left, err := s.Update(s.request(next))
	if err != nil || len(left) > 0 {
		s.Fatalf("the update has left %v: %v", left, err)
	}
}

func TestMerge(t *testing.T) {
	for name, c := range map[string]struct {
		base, task, next  files
		conflicts         string
		want, overwritten files // the first with Keep, if there are conflicts
	}{
		"edit, add and remove": {base: files{"a": "1", "b": "1", "c": "1"}, task: files{"c": "own", "d": "own"},
			next: files{"a": "2", "c": "1", "e": "2"}, want: files{"a": "2", "c": "own", "d": "own", "e": "2"}},
		"what a task has removed stays away": {base: files{"a": "1", "b": "1"}, task: files{"b": ""},
			next: files{"a": "2", "b": "1"}, want: files{"a": "2"}},
		"the same on both sides": {base: files{"a": "1"}, task: files{"a": "2"}, next: files{"a": "2"}, want: files{"a": "2"}},
		"a removed directory keeps the files of tasks": {base: files{"d": "/", "d/a": "1", "e": "/", "e/a": "1"}, task: files{"d/own": "x"},
			next: files{"f": "1"}, want: files{"d": "/", "d/own": "x", "f": "1"}},
		"a new file in a directory that a task has removed": {base: files{"d": "/", "d/a": "1"}, task: files{"d": ""},
			next: files{"d": "/", "d/a": "1", "d/b": "2"}, want: files{"d": "/", "d/b": "2"}},
		"kinds change": {base: files{"d": "/", "d/a": "1", "f": "1", "l": "-> d"},
			next: files{"d": "2", "f": "-> d", "l": "/", "l/a": "2"}, want: files{"d": "2", "f": "-> d", "l": "/", "l/a": "2"}},
		"a name that is not UTF-8": {base: files{"\xe9": "1"}, next: files{"\xe9": "2"}, want: files{"\xe9": "2"}},

		"both edit": {base: files{"a": "1", "b": "1"}, task: files{"a": "3"}, next: files{"a": "2", "b": "2"}, conflicts: "a",
			want: files{"a": "3", "b": "2"}, overwritten: files{"a": "2", "b": "2"}},
		"both add": {base: files{}, task: files{"a": "3"}, next: files{"a": "2"}, conflicts: "a", want: files{"a": "3"}, overwritten: files{"a": "2"}},
		"one edits what the other removes": {base: files{"a": "1", "b": "1"}, task: files{"a": "", "b": "3"}, next: files{"a": "2"},
			conflicts: "a b", want: files{"b": "3"}, overwritten: files{"a": "2"}},
		"a file in place of a directory with data": {base: files{"d": "/"}, task: files{"d/own": "x"}, next: files{"d": "2"}, conflicts: "d",
			want: files{"d": "/", "d/own": "x"}, overwritten: files{"d": "2"}},
		"a task has put a link on the way": {base: files{"d": "/", "e": "/"}, task: files{"d": "-> e"}, next: files{"d": "/", "d/a": "2", "e": "/"},
			conflicts: "d/a", want: files{"d": "-> e", "e": "/"}, overwritten: files{"d": "/", "d/a": "2", "e": "/"}},
	} {
		for r, want := range map[Resolution]files{Keep: c.want, Overwrite: c.overwritten} {
			if want == nil {
				continue
			}
			t.Run(name+"/"+string(r), func(t *testing.T) {
				s := newSite(t, c.base)
				s.write(c.task)
				if got := strings.Join(s.ask(c.next, Refuse).Conflicts, " "); got != c.conflicts {
					t.Fatalf("the conflicts are %q, want %q", got, c.conflicts)
				}
				if c.conflicts != "" {
					before := s.read()
					_, err := s.Update(s.request(c.next))
					if refusal, _ := errors.AsType[ConflictError](err); strings.Join(refusal.Files, " ") != c.conflicts {
						t.Fatalf("without a decision: %v", err)
					}
					s.expect(before)
					s.ask(c.next, r)
				}
				s.deploy(c.next)
				s.expect(want)
				if a := s.ask(c.next, Refuse); a.Count > 0 {
					t.Errorf("afterwards there are the conflicts %v", a.Conflicts)
				}
			})
		}
	}
}

// TestDays compares random edits of both sides with a model that goes file by file.
func TestDays(t *testing.T) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		edit := func(all files) files {
			changes := files{}
			for range random.IntN(6) {
				name, text := fmt.Sprint("f", random.IntN(40)), strings.Repeat("x", random.IntN(3))
				if changes[name], all[name] = text, text; text == "" {
					delete(all, name)
				}
			}
			return changes
		}
		user := files{}
		for i := range 40 {
			user[fmt.Sprint("f", i)] = "first"
		}
		s, volume := newSite(t, user), maps.Clone(user)
		for range 5 {
			base := maps.Clone(user)
			s.write(edit(volume))
			var conflicts []string
			r := []Resolution{Keep, Overwrite}[random.IntN(2)]
			for name := range edit(user) {
				isConflict := user[name] != base[name] && volume[name] != base[name] && volume[name] != user[name]
				if isConflict {
					conflicts = append(conflicts, name)
				}
				if user[name] != base[name] && (!isConflict || r == Overwrite) {
					volume[name] = user[name]
				}
			}
			maps.DeleteFunc(volume, func(_, text string) bool { return text == "" })
			if slices.Sort(conflicts); !slices.Equal(s.ask(user, r).Conflicts, conflicts) {
				t.Fatalf("seed %d: the conflicts are not %v", seed, conflicts)
			}
			s.deploy(user)
			s.expect(volume)
		}
	}
}

func TestADecisionIsForWhatWasNamed(t *testing.T) {
	s := newSite(t, files{"a": "1", "b": "1"})
	s.write(files{"a": "own"})
	s.ask(files{"a": "2", "b": "2"}, Overwrite)
	if _, err := s.Update(s.request(files{"a": "3", "b": "2"})); !errors.As(err, new(ConflictError)) {
		t.Errorf("another version: got %v, want a conflict", err)
	}
	s.write(files{"b": "saved at the stop signal"})
	if _, err := s.Update(s.request(files{"a": "2", "b": "2"})); !errors.As(err, new(ConflictError)) {
		t.Errorf("another file: got %v, want a conflict", err)
	}
}

func TestACheckoutWithoutTheDataRemovesNothingUnasked(t *testing.T) {
	all, readme := files{"README": "1"}, files{"README": "1"}
	for i := range minDoubts {
		all[fmt.Sprint("photo", i)] = "1"
	}
	for r, want := range map[Resolution]files{Refuse: all, Keep: all, Overwrite: readme} {
		s := newSite(t, all)
		if a := s.ask(readme, r); a.Removals != minDoubts {
			t.Errorf("%q: got %+v", r, a)
		}
		if left, err := s.Update(s.request(readme)); err != nil || (len(left) > 0) != (r == Refuse) {
			t.Errorf("%q: left %v: %v", r, left, err)
		}
		s.expect(want)
	}
}

func TestTheLastFileIsRemovedOnceTheUserSaysSo(t *testing.T) {
	uploaded, both := files{"last": "1"}, files{"last": "1", "own": "task"}
	for r, want := range map[Resolution]files{Refuse: both, Keep: both, Overwrite: {"own": "task"}} {
		s := newSite(t, uploaded)
		s.write(files{"own": "task"})
		if a := s.ask(files{}, r); a.Removals != 1 {
			t.Errorf("%q: got %+v", r, a)
		}
		s.expect(want)
		if a := s.ask(files{}, Refuse); (a.Removals+a.Count > 0) != (r == Refuse) {
			t.Errorf("%q: the next time, got %+v", r, a)
		}
		s.deploy(uploaded) // as a rollback does
		s.expect(both)
	}
}

func TestAnEmptyDirectoryRemovesNoDataInUse(t *testing.T) {
	s := &site{T: t, Dir: t.TempDir(), StateFile: filepath.Join(t.TempDir(), "state")}
	must(t, s.StartsEmpty())
	uploaded, inUse := files{"version": "1", "db": "old"}, files{"version": "1", "db": "new"}
	s.deploy(uploaded)
	s.write(files{"db": "new"})
	if _, err := EmptyIndex().Compare(Overwrite, s.Compare); !errors.As(err, new(ConflictError)) {
		t.Errorf("got %v, want a conflict", err)
	}
	s.ask(files{}, Keep)
	if _, err := s.Update(s.request(uploaded)); err != nil {
		t.Errorf("a rollback: %v", err)
	}
	s.expect(inUse)
}

func TestRollbackStartsAndKeepsWhatWasWritten(t *testing.T) {
	first := files{"a": "1", "b": "1"}
	s := newSite(t, first)
	s.deploy(files{"a": "2", "b": "2"})
	s.deploy(files{"a": "3", "b": "3"})
	s.write(files{"b": "own"})
	if left, err := s.Update(s.request(first)); err != nil || !slices.Equal(left, []string{"b"}) {
		t.Fatalf("left %v: %v", left, err)
	}
	s.expect(files{"a": "1", "b": "own"})
}

func TestAnOlderTaskTakesNothingBack(t *testing.T) {
	s := newSite(t, files{"a": "1"})
	restarting := s.request(files{"a": "1"})
	s.deploy(files{"a": "2"})
	_, err := s.Update(restarting)
	must(t, err)
	s.expect(files{"a": "2"})
}

func TestHalfAMergeIsFinishedOrUndone(t *testing.T) {
	first, second := files{"a": "1", "b": "1"}, files{"a": "2", "b": "2", "c": "2"}
	for _, then := range []files{first, second, {"a": "3", "b": "3"}} {
		s := newSite(t, first)
		before, err := s.load()
		must(t, err)
		m, err := s.open(before)
		must(t, err)
		r := s.request(second)
		m.next, err = r.Archive.Index()
		must(t, err)
		_, err = s.apply(m, before, r, rules{})
		must(t, err, m.root.Close())
		s.write(files{"b": "1", staging: "/", staging + "/1": "2"}) // as if the power had failed before that rename
		s.deploy(then)
		s.expect(then)
	}
}

func TestWithoutARecord(t *testing.T) {
	next := files{"edited": "2", "same": "1", "new": "2"}
	had := files{"edited": "1", "same": "1", "own": "x"}
	forgetful := func(t *testing.T) *site {
		s := newSite(t, had)
		must(t, os.Remove(s.StateFile))
		return s
	}
	for r, want := range map[Resolution]files{Keep: had, Overwrite: {"edited": "2", "same": "1", "new": "2", "own": "x"}} {
		s := forgetful(t)
		if a := s.ask(next, r); !a.HasNoBase || !slices.Equal(a.Conflicts, []string{"edited", "new"}) {
			t.Errorf("%s: got %+v", r, a)
		}
		s.deploy(next)
		s.expect(want)
	}

	s := forgetful(t) // nobody was asked, as with git
	if left, err := s.Update(s.request(next)); err != nil || !slices.Equal(left, []string{"edited", "new"}) {
		t.Errorf("left %v: %v", left, err)
	}
	s.expect(had)

	s = newSite(t, had) // it has been on another node, which has merged the next version, and where a task has written
	s.Turn++
	s.write(files{"edited": "3"})
	s.deploy(next)
	s.expect(files{"edited": "3", "same": "1", "own": "x"})
}

func TestModes(t *testing.T) {
	s := newSite(t, files{"script": "1", "private": "1"})
	must(t, os.Chmod(filepath.Join(s.Dir, "private"), 0o600))
	s.deploy(files{"script": "#!2", "private": "2"})
	for name, want := range map[string]fs.FileMode{"script": 0o755, "private": 0o600} {
		if info, err := os.Stat(filepath.Join(s.Dir, name)); err != nil || info.Mode() != want {
			t.Errorf("%s: got %v, %v; want %v", name, info, err, want)
		}
	}
}

func TestAPipeBlocksNothing(t *testing.T) {
	s := newSite(t, files{"a": "1"})
	s.write(files{"a": ""})
	must(t, syscall.Mkfifo(filepath.Join(s.Dir, "a"), 0o600))
	if a := s.ask(files{"a": "2"}, Refuse); a.Count != 1 {
		t.Errorf("got %+v, want a conflict", a)
	}
}

func TestAQuestionNamesFewFiles(t *testing.T) {
	all := files{}
	for i := range 1000 {
		all[fmt.Sprint(i)] = "1"
	}
	s, named := newSite(t, all), 0
	all["7"] = "2"
	index, err := all.archive(t).Index()
	must(t, err)
	_, err = index.Compare(Refuse, func(q Question) (Answer, error) {
		named += len(q.Files)
		return s.Compare(q)
	})
	if err != nil || named == 0 || named > 3*filesPerBucket {
		t.Errorf("named %d files: %v", named, err)
	}
}

func TestInvalidArchives(t *testing.T) {
	for _, all := range []files{{"../out": "1"}, {"/out": "1"}, {"l": "-> /", "l/out": "1"}, {"a": "1", "./a": "2"}} {
		if err := Extract(all.archive(t), t.TempDir(), Owner{}); !errors.Is(err, ErrInvalid) {
			t.Errorf("%v: got %v", all, err)
		}
	}
}
