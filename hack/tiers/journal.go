package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// journalFile has a line for each test and step of tier long that has passed: the git tree that it ran on, and its name.
const journalFile = ".build/passed.txt"

// journal lets a tier continue where an earlier run has ended. A nil journal records nothing.
type journal struct {
	file, tree string
	// earlier has the trees on which each test and step has passed.
	earlier map[string][]string
	// affected has the tests that the changes since a tree can affect. It lacks the trees that git no longer has.
	affected map[string]map[*test]bool

	mu sync.Mutex // for the file
}

// openJournal reads the journal of a clone. affectedBy returns the tests that changes to some files can affect.
func openJournal(ctx context.Context, clone repository, affectedBy func(files []string) []*test) (*journal, error) {
	tree, err := clone.workingTree(ctx)
	if err != nil {
		return nil, err
	}
	j := &journal{file: filepath.Join(string(clone), journalFile), tree: tree,
		earlier: map[string][]string{}, affected: map[string]map[*test]bool{}}
	text, err := os.ReadFile(j.file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	trees := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		// A line without its end was cut off, perhaps to the name of another test.
		if line, isWhole := strings.CutSuffix(line, "\n"); isWhole {
			tree, name, _ := strings.Cut(line, " ")
			j.earlier[name], trees[tree] = append(j.earlier[name], tree), true
		}
	}
	for tree := range trees {
		files, err := clone.changedBetween(ctx, tree, j.tree)
		if err != nil {
			continue
		}
		j.affected[tree] = map[*test]bool{}
		for _, t := range affectedBy(files) {
			j.affected[tree][t] = true
		}
	}
	return j, os.MkdirAll(filepath.Dir(j.file), 0o755)
}

// hasStep reports whether a step has passed on this very tree.
func (j *journal) hasStep(name string) bool {
	return j.has(name, func(tree string) bool { return tree == j.tree })
}

// hasTest reports whether a test has passed, and no change since then can affect it.
func (j *journal) hasTest(t *test, v variant) bool {
	return j.has(v.nameOf(t), func(tree string) bool { return j.affected[tree] != nil && !j.affected[tree][t] })
}

func (j *journal) has(name string, counts func(tree string) bool) bool {
	return j != nil && slices.ContainsFunc(j.earlier[name], counts)
}

// add records that a test or step has passed.
func (j *journal) add(name string) error {
	if j == nil {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	f, err := os.OpenFile(j.file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, j.tree, name)
	return errors.Join(err, f.Close())
}

// resumable runs a step that reports whether it has passed, unless the journal has it.
func (r *runner) resumable(name string, step func(name string) bool) {
	if r.journal.hasStep(name) {
		r.report.add(&r.report.times, "ok   in an earlier run  "+name)
	} else if step(name) {
		r.record(name)
	}
}

func (r *runner) record(name string) {
	if err := r.journal.add(name); err != nil {
		r.report.add(&r.report.failure, err.Error())
	}
}
