package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestLongTierResumes(t *testing.T) {
	c := newClone(t)
	c.write(".gitignore", ".build\n")
	c.commit("a.go")
	a, b, failing := &test{pkg: "p", name: "TestA"}, &test{pkg: "p", name: "TestB"}, &test{pkg: "p", name: "TestFailing"}
	affectedBy := func(files []string) []*test {
		if slices.Contains(files, "a.go") {
			return []*test{a}
		}
		return nil
	}
	expect := func(when string, v variant, want ...string) {
		t.Helper()
		j, err := openJournal(t.Context(), c.repository, affectedBy)
		if err != nil {
			t.Fatal(err)
		}
		r := &runner{report: newReport(io.Discard), slots: 1, journal: j}
		var got []string
		s := r.report.begin("step")
		r.runAll(t.Context(), s, r.notYetPassed([]*test{a, b, failing}, v), v, func(_ context.Context, x *test) result {
			got = append(got, x.name)
			return result{passed: x != failing}
		})
		s.end(0)
		r.resumable("mutants", func(name string) bool { got = append(got, name); return true })
		if !slices.Equal(got, want) {
			t.Errorf("%s: ran %v, want %v", when, got, want)
		}
	}
	expect("at first", plain, "TestA", "TestB", "TestFailing", "mutants")
	expect("again", plain, "TestFailing")
	expect("with the race detector", race, "TestA", "TestB", "TestFailing")
	c.write("a.go", "2")
	expect("after a change", plain, "TestA", "TestFailing", "mutants")
	c.do("commit", "--all", "-m", "change")
	expect("after its commit", plain, "TestFailing")
	c.write("new.go", "1")
	expect("with a new file", plain, "TestFailing", "mutants")

	unknownTree := "1111111111111111111111111111111111111111 p TestA\n"
	if err := os.WriteFile(filepath.Join(string(c.repository), journalFile), []byte(unknownTree), 0o644); err != nil {
		t.Fatal(err)
	}
	expect("with the journal of another clone", plain, "TestA", "TestB", "TestFailing", "mutants")
}
