// Package release compares this source with the releases 0.1 (commit 684ff0f), 0.2 (42136369), 0.2.1 (5793c0ab),
// 0.2.2 (04623bc4), 0.2.3 (c783bdb4), 0.2.4 (bbc4e345), 0.2.5 (19446687) and 0.2.6 (542c28dd). What was written for them
// has to work, and everything they stored has to be readable. testdata has a folder for each; e2e/network and
// e2e/selfupgrade run their programs beside this one.
//
// To add a release, name its commit in hack/released/source, build it in hack/fixtures/prepare, raise Last, run
// hack/released/surface and hack/released/files, list its fields in apis/v1/testdata, and record its formats with
// go test ./hack/arch -run TestStoredFormats -update.
package release

import (
	"embed"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// Last is the newest release. Its nodes work in one cluster with those of this source.
const Last = "0.2.6"

// surfaces are what the releases offer, written by hack/released/surface.
//
//go:embed testdata/*/surface.txt
var surfaces embed.FS

// all returns the names of the releases.
func all(t *testing.T) (names []string) {
	t.Helper()
	folders, err := surfaces.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range folders {
		names = append(names, f.Name())
	}
	return names
}

// Surface is what people and programs rely on: parts, such as flags or fields, by subject, such as a verb or a message. A part that begins
// with "!" is a requirement that they have to meet.
type Surface map[string][]string

// Check reports what is missing from a section of the surface of any release, and new requirements. New parts are fine. With
// WARREN_RELEASED=FILE it adds the section to that file instead.
func Check(t *testing.T, section string, now Surface) {
	t.Helper()
	for _, release := range all(t) {
		check(t, release, section, now)
	}
}

// check is Check for one release.
func check(t *testing.T, release, section string, now Surface) {
	t.Helper()
	if file := os.Getenv("WARREN_RELEASED"); file != "" {
		if err := now.add(file, section); err != nil {
			t.Fatal(err)
		}
		return
	}
	text, err := surfaces.ReadFile("testdata/" + release + "/surface.txt")
	if err != nil {
		t.Fatal(err)
	}
	was := parseReleased(string(text))[section]
	if len(was) == 0 {
		t.Fatalf("the surface of %s has no section %q", release, section)
	}
	for _, problem := range was.missing(now) {
		t.Errorf("%s: %s; programs and files written for release %s need it as it was", section, problem, release)
	}
}

// missing lists what a user of s would miss in now.
func (s Surface) missing(now Surface) []string {
	var out []string
	for subject, parts := range s {
		there, ok := now[subject]
		if !ok {
			out = append(out, subject+" is gone")
			continue
		}
		for _, p := range parts {
			if !strings.HasPrefix(p, "!") && !slices.Contains(there, p) {
				out = append(out, fmt.Sprintf("%s: %q is gone", subject, p))
			}
		}
		for _, p := range there {
			if strings.HasPrefix(p, "!") && !slices.Contains(parts, p) {
				out = append(out, fmt.Sprintf("%s: %q is a new demand", subject, p))
			}
		}
	}
	slices.Sort(out)
	return out
}

func (s Surface) add(file, section string) error {
	lines := make([]string, 0, len(s))
	for subject, parts := range s {
		lines = append(lines, strings.TrimSpace(subject+": "+strings.Join(parts, ", ")))
	}
	slices.Sort(lines)
	f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(f, "\n[%s]\n%s\n", section, strings.Join(lines, "\n")); err != nil {
		return err
	}
	return f.Close()
}

// parseReleased returns the sections written by add.
func parseReleased(text string) map[string]Surface {
	out, section := map[string]Surface{}, Surface{}
	for l := range strings.Lines(text) {
		l = strings.TrimSuffix(l, "\n")
		switch {
		case l == "" || l[0] == '#':
		case l[0] == '[':
			section = Surface{}
			out[strings.Trim(l, "[]")] = section
		default:
			subject, parts, _ := strings.Cut(l+" ", ": ")
			section[subject] = nil
			if parts = strings.TrimSpace(parts); parts != "" {
				section[subject] = strings.Split(parts, ", ")
			}
		}
	}
	return out
}

// Commands adds verbs by all their names, with their flags.
func (s Surface) Commands(above string, all []*cli.Command) {
	for _, c := range all {
		for _, name := range c.Names() {
			s[above+name] = append(Flags(c.Flags), s[above+name]...)
			s.Commands(above+name+" ", c.Subcommands)
		}
	}
}

// Flags returns flags by all their names, with the type of their value and their environment variables.
func Flags(all []cli.Flag) []string {
	var out []string
	for _, f := range all {
		kind := strings.TrimSuffix(strings.TrimPrefix(fmt.Sprintf("%T", f), "*cli."), "Flag")
		for _, name := range f.Names() {
			dashes := "--"[:min(len(name), 2)]
			out = append(out, dashes+name+" "+strings.ToLower(kind))
		}
		if d, ok := f.(cli.DocGenerationFlag); ok {
			for _, variable := range d.GetEnvVars() {
				out = append(out, "--"+f.Names()[0]+" $"+variable)
			}
		}
		if r, ok := f.(cli.RequiredFlag); ok && r.IsRequired() {
			out = append(out, "!--"+f.Names()[0])
		}
	}
	return out
}
