package nftables

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/idle"
)

// legacyLock is opened by every program that changes the tables of the legacy iptables.
const legacyLock = "/run/xtables.lock"

// usesLegacy reports whether this network namespace has a legacy table that concerns us.
func usesLegacy() bool { return hasLegacy("filter") || hasLegacy("nat") }

// LegacyRules returns the filter table of the legacy iptables as iptables-save writes it, or nothing if it is not in use.
func LegacyRules() ([]string, error) { return SaveLegacy("filter") }

// changeLegacy runs the commands that plan returns for the filter table.
func changeLegacy(plan func(SavedRules) []string) (err error) {
	for range 2 { // a firewall that is reloading may delete a rule meanwhile
		var saved SavedRules
		saved, err = SaveLegacy("filter")
		if err == nil {
			err = restoreLegacy(plan(saved))
		}
		if err == nil || errors.Is(err, errNoLegacy) {
			return nil
		}
	}
	return err
}

// acceptLegacy does the work of accept in the legacy iptables.
func acceptLegacy(chain string, rules []rule) error {
	return changeLegacy(func(saved SavedRules) []string {
		have, place := saved.Rules(chain), saved.Place(chain)
		ours := ownLegacy(have)
		for _, r := range rules {
			args, comment := r.arguments()
			exists := slices.ContainsFunc(ours, func(old string) bool { return strings.Contains(old, comment) })
			if !exists && OpensLegacy(saved, chain) {
				ours = append(ours, strings.Join(args, " "))
			}
		}
		if hasPrefix(have[place:], ours) {
			return nil
		}
		commands := deletions(saved, chain)
		first := place - len(ownLegacy(have[:place])) + 1
		for i, r := range ours {
			commands = append(commands, fmt.Sprintf("-I %s %d %s", chain, first+i, r))
		}
		return commands
	})
}

func ownLegacy(rules []string) []string {
	return slices.DeleteFunc(slices.Clone(rules), func(r string) bool { return !isOursLegacy(r) })
}

// deletions returns the commands that delete our rules from a chain.
func deletions(saved SavedRules, chain string) (commands []string) {
	for _, r := range ownLegacy(saved.Rules(chain)) {
		commands = append(commands, "-D "+chain+" "+r)
	}
	return commands
}

// OpensLegacy is Opens for LegacyRules: it reports whether a chain drops or rejects what no rule accepts, by its policy or by a rule for all packets.
func OpensLegacy(lines []string, chain string) bool { return SavedRules(lines).Drops(chain) }

// removeLegacy deletes our rules.
func removeLegacy() error {
	return changeLegacy(func(saved SavedRules) []string {
		return append(deletions(saved, "INPUT"), deletions(saved, "FORWARD")...)
	})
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
		if usesLegacy() {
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
		if usesLegacy() { // all tables and network namespaces share the lock
			changed()
		}
	}
}
