package day

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Project is the content of a Compose file. A service depends only on those before it.
type Project struct {
	Name     string
	Services []Service
}

// Service runs the actor.
type Service struct {
	Name             string
	Setting          int // a variable, which an edit changes
	Profile, Restart string
	Script           string // an order to exit at once; without one the service is a server
	StopCode         int    // its exit code after SIGTERM

	IsBuilt, Listens, HasCheck bool
	neverChanges               bool // so that others can depend on it with restart: true

	DependsOn []Dependency
	Mounts    []Mount
}

// Dependency is an entry of depends_on.
type Dependency struct {
	Service, Condition string
	Restart            bool
}

// Mount is an entry of volumes. Source is a relative path, the name of a volume, or empty for an anonymous one.
type Mount struct {
	Source, Target string
	ReadOnly       bool
}

func (m Mount) String() string {
	text := strings.TrimPrefix(m.Source+":"+m.Target, ":")
	if m.ReadOnly {
		text += ":ro"
	}
	return text
}

func (m Mount) isBind() bool { return strings.HasPrefix(m.Source, ".") }

func (m Mount) isFile() bool { return path.Ext(m.Target) != "" }

func (m Mount) isDirectory() bool { return m.isBind() && !m.isFile() }

// Mounted reports whether the service mounts a file of the project's directory.
func (s Service) Mounted(file string) bool {
	return slices.ContainsFunc(s.Mounts, func(m Mount) bool { return m.isBind() && isWithin(file, path.Clean(m.Source)) })
}

// Uses reports whether the service mounts a file, or is built from it.
func (s Service) Uses(file string) bool { return s.Mounted(file) || s.IsBuilt && file == Code }

func isWithin(file, dir string) bool { return dir == "." || strings.HasPrefix(file+"/", dir+"/") }

// These are files of each project. A Dockerfile copies only Code, which no task writes.
const (
	ComposeFile = "compose.yaml"
	Code        = "src/main"
)

// Files returns what a project's directory has in the morning, besides the Compose file.
func (d Day) Files() map[string]string {
	files := map[string]string{}
	for _, step := range d.Steps {
		for _, s := range step.Project.Services {
			if s.IsBuilt { // builds that shared a step would race for the cache, and get other IDs each time
				files["Dockerfile."+s.Name] = fmt.Sprintf("FROM %s\nCOPY %s /app/%s-%s\nCOPY %[2]s /app/deps/index\n", Image, Code, d.Project.Name, s.Name)
			}
		}
	}
	for _, name := range []string{Code, "index", "app.conf", "site/index", "site/sub/index", "certs/index", "certs/tls.conf"} {
		files[name] = userText(name, 0)
	}
	return files
}

// userText returns a version of one of the user's files. It has the file's name, wherever that is mounted.
func userText(file string, version int) string { return fmt.Sprint(file, " by the user, ", version) }

// YAML returns the Compose file. test is the address to which the actors report.
func (p Project) YAML(test string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "name: %s\nservices:\n", p.Name)
	var volumes []string
	for _, s := range p.Services {
		fmt.Fprintf(&b, "  %s:\n    %s\n", s.Name, strings.Join(s.keys(p.Name, test), "\n    "))
		for _, m := range s.Mounts {
			if m.Source != "" && !m.isBind() {
				volumes = append(volumes, m.Source+": {}")
			}
		}
	}
	if slices.Sort(volumes); len(volumes) > 0 {
		fmt.Fprintf(&b, "volumes: {%s}\n", strings.Join(slices.Compact(volumes), ", "))
	}
	return b.String()
}

func (s Service) keys(project, test string) (lines []string) {
	add := func(isSet bool, format string, value string) {
		if isSet {
			lines = append(lines, fmt.Sprintf(format, value))
		}
	}
	variables := fmt.Sprintf("SETTING: %d, STOP_CODE: %d, PROJECT: %s, SERVICE: %s, TEST: %q", s.Setting, s.StopCode, project, s.Name, test)
	if s.Listens {
		variables += ", PORT: 8080"
	}
	var dependencies, mounts []string
	for _, d := range s.DependsOn {
		dependencies = append(dependencies, fmt.Sprintf("%s: {condition: %s, restart: %t}", d.Service, d.Condition, d.Restart))
	}
	for _, m := range s.Mounts {
		mounts = append(mounts, fmt.Sprintf("%q", m))
	}
	add(s.IsBuilt, "build: {context: ., dockerfile: Dockerfile.%s}", s.Name)
	add(!s.IsBuilt, "image: %s", Image)
	add(true, "environment: {%s}", variables)
	add(s.Script != "", "command: [%s]", s.Script)
	add(s.Restart != "", "restart: %q", s.Restart)
	add(s.Profile != "", "profiles: [%s]", s.Profile)
	add(s.HasCheck, "healthcheck: {test: [CMD, /actor, %s], interval: 5m, start_period: 2m, start_interval: 100ms}", Check)
	add(dependencies != nil, "depends_on: {%s}", strings.Join(dependencies, ", "))
	add(mounts != nil, "volumes: [%s]", strings.Join(mounts, ", "))
	return lines
}

func (p Project) clone() Project {
	p.Services = slices.Clone(p.Services)
	for i := range p.Services {
		p.Services[i].Mounts = slices.Clone(p.Services[i].Mounts)
	}
	return p
}
