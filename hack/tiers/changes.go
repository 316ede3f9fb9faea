package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// repository is the directory of a git clone.
type repository string

func (r repository) git(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	var said strings.Builder
	cmd.Dir, cmd.Stderr = string(r), &said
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

// recent is how long before the last commit CI looks for changes, unless it is told what it has tested before.
const recent = 6 * time.Hour

// beforeRecentCommits returns the newest commit that is not recent, or "" if the clone has none.
func (r repository) beforeRecentCommits(ctx context.Context) (string, error) {
	text, err := r.git(ctx, "log", "-1", "--format=%ct")
	if err != nil {
		return "", err
	}
	last, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return "", err
	}
	return r.git(ctx, "rev-list", "-1", "--first-parent", "--before="+time.Unix(last, 0).Add(-recent).Format(time.RFC3339), "HEAD")
}
