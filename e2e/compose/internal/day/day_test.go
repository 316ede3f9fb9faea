package day

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestSeedDecides(t *testing.T) {
	for seed := range uint64(50) {
		if !reflect.DeepEqual(Draw(seed), Draw(seed)) {
			t.Errorf("seed %d draws two days", seed)
		}
		if reflect.DeepEqual(Draw(seed).Project.Services, Draw(seed+1).Project.Services) {
			t.Errorf("seeds %d and %d draw the same project", seed, seed+1)
		}
	}
}

func TestDrawsEverything(t *testing.T) {
	var drawn strings.Builder
	for seed := range uint64(200) {
		for _, step := range Draw(seed + 1).Steps {
			file := step.Project.YAML("192.0.2.1:1")
			if _, err := yaml.YAMLToJSONStrict([]byte(file)); err != nil {
				t.Fatalf("%v\n%s", err, file)
			}
			drawn.WriteString(step.String() + "\n" + file)
		}
	}
	want := []string{"compose up -d\n", "up -d b", "--build", "--no-deps", "--remove-orphans", "down -v", "run --rm -T a 'write /",
		"add a service", "file: remove b", "has restart", "has the volumes", "has the setting", "write /tmp/", "write /var/data/",
		"build: ", `".:/app", "/app/deps"`, "./site:/etc/app:ro", `./site:/srv"`, "./site/sub:", ":/srv/inner", "./missing:",
		"./app.conf:", "data:/var/data", "command: [exit 1]", `restart: "always"`, `restart: "on-failure:5"`, "profiles:",
		"service_started", "service_healthy", "service_completed_successfully", "restart: true"}
	for _, kind := range []Kind{Down, Restart, Stop, Start} {
		want = append(want, "compose "+string(kind)+"\n", "compose "+string(kind)+" a\n", "--profile tools "+string(kind))
	}
	for _, kind := range []Kind{EditProject, EditFile, RemoveFile, EditCode, Write, Remove, Exit, Crash} {
		want = append(want, string(kind)+": ")
	}
	for _, text := range want {
		if !strings.Contains(drawn.String(), text) {
			t.Errorf("no day has %q", text)
		}
	}
}

func TestReached(t *testing.T) {
	project := Project{Services: []Service{{Name: "a"}, {Name: "b", DependsOn: []Dependency{{Service: "a"}}}, {Name: "c"},
		{Name: "d", Profile: profile, DependsOn: []Dependency{{Service: "b"}}}}}
	for want, step := range map[string]Step{
		"abc":  {},
		"abcd": {Profile: profile},
		"abd":  {Services: []string{"d"}},
		"d":    {Services: []string{"d"}, Flags: []string{"--no-deps"}},
	} {
		step.Project = project
		got := ""
		for _, s := range slices.Backward(step.Reached()) {
			got += s.Name
		}
		if got != want {
			t.Errorf("%v reaches %s, want %s", step.Args(), got, want)
		}
	}
}
