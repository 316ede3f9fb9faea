package nftables

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// The legacy iptables has tables of its own, which nftables does not list; packets have to pass both. Whoever created
// rules there has its programs installed, so we use those to read and change them.

// errNoLegacy means that a legacy table is in use, but cannot be read or changed.
var errNoLegacy = errors.New("iptables-legacy is not installed")

// hasLegacy reports whether a legacy table exists in this network namespace.
func hasLegacy(table string) bool {
	tables, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names") // missing if the kernel has no legacy tables
	return slices.Contains(strings.Fields(string(tables)), table)
}

// SavedRules has the lines of a legacy table, as iptables-save writes them.
type SavedRules []string

// SaveLegacy returns a legacy table, or nothing if it is not in use. It does not take the lock, whose watchers would wake.
func SaveLegacy(table string) (SavedRules, error) {
	if !hasLegacy(table) {
		return nil, nil
	}
	out, err := runLegacy("-save", "", "-t", table)
	return strings.Split(out, "\n"), err
}

// restoreLegacy changes the legacy filter table in one step, by commands like "-D FORWARD -j DROP".
func restoreLegacy(commands []string) error {
	if len(commands) == 0 {
		return nil
	}
	_, err := runLegacy("-restore", "*filter\n"+strings.Join(commands, "\n")+"\nCOMMIT\n", "--wait", "--noflush")
	return err
}

func runLegacy(suffix, input string, args ...string) (string, error) {
	for _, name := range []string{"iptables-legacy", "iptables"} {
		about, err := exec.Command(name, "--version").Output()
		if err != nil || strings.Contains(string(about), "nf_tables") {
			continue
		}
		cmd := exec.Command(name+suffix, args...)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", cmd, err)
		}
		return string(out), nil
	}
	return "", errNoLegacy
}

// Rules returns the rules of a chain, without the "-A CHAIN".
func (s SavedRules) Rules(chain string) (rules []string) {
	for _, line := range s {
		if rest, ok := strings.CutPrefix(line+" ", "-A "+chain+" "); ok {
			rules = append(rules, strings.TrimSpace(rest))
		}
	}
	return rules
}

// Place returns the index among the rules of a chain at which Warren's rules have to begin.
func (s SavedRules) Place(chain string) int {
	return legacyTable(s.outlines).place(chain, s.outlines(chain))
}

// Drops reports whether a chain drops or rejects what no rule accepts, by its policy or by a rule for all packets.
func (s SavedRules) Drops(chain string) bool {
	byPolicy := slices.ContainsFunc(s, func(line string) bool { return strings.HasPrefix(line, ":"+chain+" DROP") })
	return byPolicy || legacyTable(s.outlines).hasDefault(s.outlines(chain))
}

func (s SavedRules) outlines(chain string) (out []chainRule) {
	for _, text := range s.Rules(chain) {
		r, words := chainRule{ours: isOursLegacy(text)}, RuleWords(text)
		if at := max(slices.Index(words, "-j"), slices.Index(words, "-g")); at >= 0 && at+1 < len(words) {
			r.target, words = words[at+1], words[:at]
			r.jumps = s.hasChain(r.target)
		}
		for option := range slices.Chunk(words, 2) {
			isModule := option[0] == "-m" && matchesAll(option[len(option)-1])
			isNeutral := isModule || option[0] == "--comment" || option[0] == "--nfacct-name"
			r.byProtocol = r.byProtocol || option[0] == "-p"
			r.selective = r.selective || option[0] != "-p" && !isNeutral
		}
		out = append(out, r)
	}
	return out
}

func (s SavedRules) hasChain(name string) bool {
	for _, line := range s {
		if strings.HasPrefix(line, ":"+name+" ") {
			return true
		}
		if strings.HasPrefix(line, "-A ") { // all chains are declared before the rules, of which there may be thousands
			break
		}
	}
	return false
}

// isOursLegacy reports whether Warren has added a rule.
func isOursLegacy(rule string) bool { return strings.Contains(rule, `--comment "`+commentPrefix) }

// quoted matches a comment or the prefix of a log line.
var quoted = regexp.MustCompile(`"(\\.|[^"\\])*"`)

// RuleWords splits a rule. Quoted text becomes one fixed word, so that it is not taken for options.
func RuleWords(rule string) []string { return strings.Fields(quoted.ReplaceAllString(rule, "text")) }
