package nftables

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/machine/idle"
)

// The legacy iptables has tables of its own, which nftables does not list; packets have to pass both. Whoever created rules there has its program
// installed, so we use that to read and change them.

// legacyLock is opened by every program that changes these tables.
const legacyLock = "/run/xtables.lock"

// legacy is the program of the legacy iptables.
type legacy string

// hasLegacyFilter reports whether the filter table exists in this network namespace.
func hasLegacyFilter() bool {
	tables, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names") // does not exist if the kernel does not have them
	return slices.Contains(strings.Fields(string(tables)), "filter")
}

// findLegacy reports whether these tables have any rules, and returns the program, or "" if it is not installed.
func findLegacy() (program legacy, used bool) {
	if !hasLegacyFilter() {
		return "", false
	}
	for _, name := range []string{"iptables-legacy", "iptables"} {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		if about, err := exec.Command(path, "--version").Output(); err == nil && !strings.Contains(string(about), "nf_tables") {
			return legacy(path), true
		}
	}
	return "", true
}

// LegacyRules returns the filter table of the legacy iptables as iptables-save writes it, or nothing if it is not in use.
func LegacyRules() ([]string, error) {
	program, used := findLegacy()
	switch {
	case !used:
		return nil, nil
	case program == "":
		return nil, errors.New("iptables-legacy is not installed")
	}
	return program.list()
}

// acceptLegacy inserts rules at the top of a chain if that drops by default.
func acceptLegacy(chain string, rules []rule) error {
	program, _ := findLegacy()
	if program == "" {
		return nil
	}
	have, err := program.list()
	if err != nil || !OpensLegacy(have, chain) {
		return err
	}
	for _, r := range rules {
		args, comment := r.arguments()
		if slices.ContainsFunc(have, func(line string) bool {
			return strings.Contains(line, `"`+comment+`"`) && strings.HasPrefix(line, "-A "+chain+" ")
		}) {
			continue
		}
		if _, err := program.run("", append([]string{"-I", chain}, args...)...); err != nil {
			return err
		}
	}
	return nil
}

// list returns the filter table as written by iptables-save, which does not take the lock, and so does not trigger WatchLegacy.
func (l legacy) list() ([]string, error) {
	out, err := l.run("-save", "-t", "filter")
	return strings.Split(out, "\n"), err
}

func (l legacy) run(suffix string, args ...string) (string, error) {
	if suffix == "" {
		args = append([]string{"-w"}, args...) // another program may hold the lock
	}
	out, err := exec.Command(string(l)+suffix, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("%s%s %s: %w", l, suffix, strings.Join(args, " "), err)
	}
	return string(out), nil
}

// OpensLegacy is Opens for LegacyRules: it reports whether a chain drops or rejects what no rule accepts, by its policy or by a rule for all packets.
func OpensLegacy(lines []string, chain string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		return strings.HasPrefix(line, ":"+chain+" DROP") || line == "-A "+chain+" -j DROP" || strings.HasPrefix(line, "-A "+chain+" -j REJECT")
	})
}

// removeLegacy deletes our rules.
func removeLegacy() error {
	program, used := findLegacy()
	if !used || program == "" {
		return nil
	}
	have, err := program.list()
	for _, line := range have {
		before, rest, ours := strings.Cut(line, ` --comment "`+CommentPrefix)
		comment, after, _ := strings.Cut(rest, `"`)
		if !ours || !strings.HasPrefix(before, "-A ") {
			continue
		}
		args := slices.Concat([]string{"-D"}, strings.Fields(before)[1:], []string{"--comment", CommentPrefix + comment}, strings.Fields(after))
		_, err2 := program.run("", args...)
		err = errors.Join(err, err2)
	}
	return err
}

// legacyPoll is the time between two looks at the legacy tables while they cannot be watched.
const legacyPoll = 15 * time.Second

// WatchLegacy calls changed whenever a program may have changed the tables of the legacy iptables, until ctx ends. It
// polls while others have used up what inotify allows.
func WatchLegacy(ctx context.Context, changed func()) error {
	for {
		err := watchLegacyLock(ctx, changed)
		if !errors.Is(err, unix.EMFILE) && !errors.Is(err, unix.ENOSPC) {
			return err
		}
		if !idle.Wait(ctx, legacyPoll) {
			return ctx.Err()
		}
		if hasLegacyFilter() {
			changed()
		}
	}
}

func watchLegacyLock(ctx context.Context, changed func()) error {
	lock, err := os.OpenFile(legacyLock, os.O_CREATE, 0o600) // as iptables creates it
	if err != nil {
		return err
	}
	_ = lock.Close()
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return fmt.Errorf("watch %s: %w", legacyLock, err)
	}
	events := os.NewFile(uintptr(fd), "inotify")
	defer events.Close()
	if _, err := unix.InotifyAddWatch(fd, legacyLock, unix.IN_CLOSE); err != nil {
		return fmt.Errorf("watch %s: %w", legacyLock, err)
	}
	defer context.AfterFunc(ctx, func() { _ = events.Close() })()
	for buffer := make([]byte, 4<<10); ; {
		if _, err := events.Read(buffer); err != nil {
			return ctx.Err()
		}
		if hasLegacyFilter() { // all tables and network namespaces share the lock
			changed()
		}
	}
}
