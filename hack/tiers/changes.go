package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// repository is the directory of a git clone.
type repository string

func (r repository) git(ctx context.Context, args ...string) (string, error) {
	return r.gitWith(ctx, nil, args...)
}

func (r repository) gitWith(ctx context.Context, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	var said strings.Builder
	cmd.Dir, cmd.Env, cmd.Stderr = string(r), append(os.Environ(), env...), &said
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(said.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

// changedSince returns the files that were changed, added or removed since HEAD parted from a commit, committed or not.
func (r repository) changedSince(ctx context.Context, commit string) ([]string, error) {
	base, err := r.git(ctx, "merge-base", "--end-of-options", commit, "HEAD")
	if err != nil {
		return nil, fmt.Errorf("%q is not a commit that shares history with HEAD: %w", commit, err)
	}
	tracked, err := r.git(ctx, "diff", "--name-only", "--no-renames", "-z", base, "--")
	if err != nil {
		return nil, err
	}
	untracked, err := r.git(ctx, "ls-files", "--others", "--exclude-standard", "-z")
	files := strings.Split(tracked+"\x00"+untracked, "\x00")
	slices.Sort(files)
	return slices.DeleteFunc(slices.Compact(files), func(file string) bool { return file == "" }), err
}

// defaultBase returns the commit after which the user's own work begins. If there is no such work, the last commit is tested.
func (r repository) defaultBase(ctx context.Context) string {
	for _, base := range []string{"origin/main", "main", "HEAD"} {
		files, err := r.changedSince(ctx, base)
		if err != nil {
			continue
		}
		if len(files) > 0 {
			return base
		}
		break
	}
	return "HEAD~1"
}

// workingTree returns the git tree that a commit of all files would have.
func (r repository) workingTree(ctx context.Context) (string, error) {
	dir, err := os.MkdirTemp("", "warren-tiers-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	ownIndex := []string{"GIT_INDEX_FILE=" + filepath.Join(dir, "index")}
	if _, err := r.gitWith(ctx, ownIndex, "add", "--all"); err != nil {
		return "", err
	}
	return r.gitWith(ctx, ownIndex, "write-tree")
}

// changedBetween returns the files in which two trees differ.
func (r repository) changedBetween(ctx context.Context, a, b string) ([]string, error) {
	out, err := r.git(ctx, "diff-tree", "-r", "--name-only", "-z", "--end-of-options", a, b)
	return strings.FieldsFunc(out, func(c rune) bool { return c == 0 }), err
}
