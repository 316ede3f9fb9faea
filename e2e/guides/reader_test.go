//go:build e2e

package guides

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// reader does what guides say.
type reader struct {
	*harness.Cluster
	dir      string                   // the working directory on all machines
	machines map[string]*harness.Node // by their names in the guide
	examples []string                 // pairs of a value in the guide and the one to use
	token    string                   // the last one that was printed
	sections map[string]string        // those with code that are still to be followed, by their headings
}

var codeBlock = regexp.MustCompile("(?s)```(\\w+)\n(.*?)\n *```")

var savedAs = regexp.MustCompile("Save it as `(.*?)`")

// newReader opens guides. The test fails unless it follows all their sections that have code.
func newReader(t *testing.T, guides ...string) *reader {
	r := &reader{
		Cluster: harness.New(t), dir: t.TempDir(), machines: map[string]*harness.Node{}, sections: map[string]string{},
	}
	for _, guide := range guides {
		page, err := os.ReadFile("../../cmd/warrenctl/help/" + guide + ".md")
		harness.Must(t, err)
		for section := range strings.SplitSeq(string(page), "\n## ") {
			if heading, text, _ := strings.Cut(section, "\n"); codeBlock.MatchString(text) {
				r.sections[heading] = text
			}
		}
	}
	t.Cleanup(func() {
		if !t.Failed() && len(r.sections) > 0 {
			t.Errorf("sections that were not followed: %q", slices.Sorted(maps.Keys(r.sections)))
		}
	})
	return r
}

// add makes a machine on which Warren does not run yet.
func (r *reader) add(name string) *harness.Node {
	n := r.Add(name)
	n.Env = []string{
		"WARREN_NODE_CONFIG=" + r.configFile(n), "HOME=" + r.T.TempDir(), "no_proxy=*", "NO_PROXY=*",
		"PATH=" + filepath.Dir(n.Binary("warren")) + ":" + os.Getenv("PATH"),
	}
	r.write(name+".config", "node-name: "+name) // all machines have the same host name
	r.machines[name] = n
	return n
}

func (r *reader) configFile(n *harness.Node) string { return filepath.Join(r.dir, n.Name+".config") }

func (r *reader) write(name, text string) {
	harness.Must(r.T, os.WriteFile(filepath.Join(r.dir, name), []byte(text+"\n"), 0o600))
}

func (r *reader) replace(example, value string) { r.examples = append(r.examples, example, value) }

// follow follows sections whose commands must succeed.
func (r *reader) follow(headings ...string) {
	r.T.Helper()
	for _, heading := range headings {
		harness.Must(r.T, r.try(heading))
	}
}

// skip leaves sections to other tests.
func (r *reader) skip(headings ...string) {
	for _, heading := range headings {
		delete(r.sections, heading)
	}
}

// try follows a section up to the first command that fails.
func (r *reader) try(heading string) error {
	text, ok := r.sections[heading]
	if !ok {
		return fmt.Errorf("no section %q with code", heading)
	}
	delete(r.sections, heading)
	for _, block := range codeBlock.FindAllStringSubmatch(strings.NewReplacer(r.examples...).Replace(text), -1) {
		language, code := block[1], block[2]
		first, rest, _ := strings.Cut(code, "\n")
		if language == "text" { // its name is in the prose
			r.write(savedAs.FindStringSubmatch(text)[1], code)
			continue
		}
		if language == "console" {
			r.compareConsole(code)
			continue
		}
		if language != "sh" {
			r.write(strings.TrimPrefix(first, "# "), code)
			continue
		}
		names := "n1"
		if named, ok := strings.CutPrefix(first, "# on "); ok {
			names, code = named, rest
		}
		for name := range strings.SplitSeq(names, ", ") {
			for line := range strings.SplitSeq(strings.ReplaceAll(code, "\\\n", ""), "\n") {
				if err := r.enter(r.machines[name], line); err != nil {
					return fmt.Errorf("%s: %s: %w", name, line, err)
				}
			}
		}
	}
	return nil
}

// enter carries out a line of a guide. Only known programs run, since the machines share the real file system.
func (r *reader) enter(n *harness.Node, line string) error {
	switch line {
	case "apt install ./warren_*.deb", "systemctl start warren":
		return r.start(n)
	case "systemctl stop warren":
		return r.stop(n)
	case "systemctl restart warren":
		if err := r.stop(n); err != nil {
			return err
		}
		return r.start(n)
	}
	switch program, args, _ := strings.Cut(line, " "); program {
	case "mkdir", "ln", "truncate", "poweroff": // they are for the machine, and not for Warren
		return nil
	case "export":
		n.Env = append(n.Env, strings.Fields(args)...)
		return nil
	case "warren", "warrenctl", "docker", "curl", "echo", "rm":
		return r.shell(n, strings.NewReplacer("TOKEN", r.token, "/etc/warren/config.yaml", r.configFile(n)).Replace(line))
	default:
		return fmt.Errorf("no stand-in for %s", program)
	}
}

func (r *reader) start(n *harness.Node) error {
	n.Start("run")
	return r.shell(n, "warren wait")
}

func (r *reader) stop(n *harness.Node) error {
	if err := r.shell(n, "warren stop"); err != nil {
		return err
	}
	return n.AwaitExit()
}

// prelude enters the working directory, and defines a docker that has the demo image and a secret.
const prelude = `cd "$0"; image=$1; docker() { case $1 in save) cat "$image";; exec) echo secret;; esac; }; `

func (r *reader) shell(n *harness.Node, line string) error {
	ran := n.Run("", "sh", "-ec", prelude+line, r.dir, artifacts.HelloTar)
	r.T.Logf("%s$ %s\n%s%s", n.Name, line, ran.Out, ran.Stderr)
	if strings.HasPrefix(line, "warrenctl token create") {
		r.token = strings.TrimSpace(ran.Out)
	}
	return ran.Err
}
