package compose

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
	"warren.io/warren/runtime/policy/composename"
)

// files returns the Compose files that docker compose would read.
func (x *call) files() ([]string, error) {
	if files := x.c.StringSlice("file"); len(files) > 0 {
		if i := slices.IndexFunc(files, ctl.IsDir); i >= 0 {
			return nil, ctl.WithHint(ctl.Usagef("%s is a directory", files[i]), "-f %s", filepath.Join(files[i], "compose.yaml"))
		}
		return files, nil
	}
	if list := x.setting("COMPOSE_FILE"); list != "" {
		return strings.Split(list, cmp.Or(x.setting("COMPOSE_PATH_SEPARATOR"), string(os.PathListSeparator))), nil
	}
	if files := defaultFiles(); files != nil {
		return files, nil
	}
	needsFiles := slices.Contains([]string{"up", "run", "build", "pull", "config"}, x.c.Command.Name)
	return nil, ctl.WithHint(ctl.Usagef("there is no compose.yaml in this directory or above it"),
		"warrenctl compose -f FILE %s%s", x.c.Command.Name, ctl.When(!needsFiles, ", or -p PROJECT in place of -f"))
}

// setting returns a variable that chooses the files: from the environment, or else from --env-file or .env.
func (x *call) setting(name string) (value string) {
	files := x.c.StringSlice("env-file")
	if len(files) == 0 {
		files = []string{".env"}
	}
	assignment := regexp.MustCompile(`(?m)^\s*(?:export +)?` + name + ` *= *["']?([^"'#\r\n]*)`)
	for _, file := range files {
		text, _ := os.ReadFile(file) // the loader reports one that is missing
		for _, match := range assignment.FindAllSubmatch(text, -1) {
			value = strings.TrimSpace(string(match[1]))
		}
	}
	return cmp.Or(x.p.Getenv(name), value)
}

// defaultFiles returns the nearest Compose file in the working directory or above it, with its override, or nil.
func defaultFiles() []string {
	dir, _ := os.Getwd() // without one, only "." is searched
	for in := "."; ; in = dir {
		if main := firstIn(in, "compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"); main != nil {
			return append(main, firstIn(in, "compose.override.yml", "compose.override.yaml", "docker-compose.override.yml",
				"docker-compose.override.yaml")...)
		}
		if dir == filepath.Dir(dir) {
			return nil
		}
		dir = filepath.Dir(dir)
	}
}

func firstIn(dir string, names ...string) []string {
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return []string{filepath.Join(dir, name)}
		}
	}
	return nil
}

// load reads the outline of the files: the names of their objects, and what their services build and pull.
func (x *call) load() (*loader.Result, error) { return x.loadWith(sops.WithoutKeys(), nil) }

// loadWith is load with the profiles of some services.
func (x *call) loadWith(d *sops.Decrypter, services []string) (*loader.Result, error) {
	files, err := x.files()
	if err != nil {
		return nil, err
	}
	o := ctl.LoadOptions(x.p, x.c)
	o.Project, _ = x.givenName()
	o.Profiles = slices.Concat(o.Profiles, ctl.Collect(services, composename.ProfilesOf))
	o.Decrypter = d
	read, err := loader.Outline(x.c.Context, o, files...)
	if err == nil && read.Project == nil {
		err = ctl.WithHint(errors.New(files[0]+" is not a Compose file"), "warrenctl get projects, and -p with one of them")
	}
	return read, err
}

// givenName returns the project that the flags or the environment name.
func (x *call) givenName() (name string, ok bool) {
	if x.c.IsSet("project-name") {
		return x.c.String("project-name"), true
	}
	name = x.p.Getenv("COMPOSE_PROJECT_NAME")
	return name, name != ""
}

// project returns the project that the flags or the environment name, or else that of the files.
func (x *call) project() (resource.Project, error) {
	if name, ok := x.givenName(); ok {
		return resource.ParseProject(name)
	}
	read, err := x.load()
	if err != nil {
		return "", err
	}
	return resource.Project(read.Project.Name), nil
}
