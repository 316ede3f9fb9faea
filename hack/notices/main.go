// Command notices prints the licenses and notices of all that is linked into the given programs: Go, modules and C libraries.
// It fails for a module without a license, and for a license that hack/design/dependencies.md does not list.
//
// Usage, in the top folder: go run ./hack/notices PROGRAM...
package main

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// page lists the licenses that may ship.
const page = "hack/design/dependencies.md"

func main() {
	text, err := notices(os.Args[1:])
	if err == nil {
		_, err = os.Stdout.WriteString(text)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "hack/notices:", err)
		os.Exit(1)
	}
}

func notices(files []string) (string, error) {
	if len(files) == 0 {
		return "", errors.New("name the programs: warren, and the shim and runc that it embeds")
	}
	design, err := os.ReadFile(page)
	if err != nil {
		return "", err
	}
	all, arch := modules{}, ""
	for _, file := range files {
		info, err := buildinfo.ReadFile(file)
		if err != nil {
			return "", err
		}
		p := programOf(filepath.Base(file), info)
		if err := all.add(p); err != nil {
			return "", err
		}
		if err := all.checkVersions(file, info); err != nil {
			return "", err
		}
		arch = p.arch
	}
	if err := all.check(allowedBy(string(design))); err != nil {
		return "", err
	}
	return render(all, libraries(arch)), nil
}

const preface = `THIRD-PARTY NOTICES

Warren is licensed under the Apache License 2.0. The program warren, and the programs shim and runc that it carries inside,
contain the following software of others, unchanged, under the licenses given here.
`

// render returns the text of the notices. A file that several modules have, such as the Apache License, is printed once.
func render(all modules, libs []*component) string {
	var b strings.Builder
	b.WriteString(preface)
	var components []*component
	for _, path := range slices.Sorted(maps.Keys(all)) {
		components = append(components, all[path])
	}
	printed := map[string]string{}
	for _, c := range append(components, libs...) {
		fmt.Fprintf(&b, "\n%s\n%s %s\nPart of: %s\nSource: %s\n", strings.Repeat("=", 100), c.name, c.version, strings.Join(c.programs, ", "), c.source)
		for _, name := range slices.Sorted(maps.Keys(c.files)) {
			text := strings.Trim(c.files[name], "\n")
			if first, ok := printed[text]; ok {
				fmt.Fprintf(&b, "\n--- %s: the same as %s, above\n", name, first)
				continue
			}
			printed[text] = name + " of " + c.name
			fmt.Fprintf(&b, "\n--- %s\n\n%s\n", name, text)
		}
	}
	return b.String()
}
