package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestConfigFile(t *testing.T) {
	const text = `
listen: 10.0.0.1:7070
log-level: debug
allow-host-path: [/srv, /mnt/data]
device: serial=/dev/ttyUSB0
pprof: true
mesh-port: 51830
`
	t.Setenv("WARREN_DATA_DIR", "/from/variable")
	c := runWith(t, text+"data-dir: /from/file\n", "run", "--log-level", "warn")
	for name, want := range map[string]any{"listen": "10.0.0.1:7070", "log-level": "warn", "data-dir": "/from/variable", "pprof": true, "mesh-port": 51830} {
		if got := c.Value(name); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	if got := c.StringSlice("allow-host-path"); !slices.Equal(got, []string{"/srv", "/mnt/data"}) {
		t.Errorf("allow-host-path is %q", got)
	}
	if got := c.StringSlice("device"); !slices.Equal(got, []string{"serial=/dev/ttyUSB0"}) {
		t.Errorf("device is %q", got)
	}
	if got := runWith(t, text+"run-dir: /run/other\n", "stop").String("run-dir"); got != "/run/other" {
		t.Errorf("stop looks for the node in %s", got)
	}
	runWith(t, "# nothing\n", "run")
}

func runWith(t *testing.T, text string, args ...string) (got *cli.Context) {
	t.Helper()
	if err := tryWith(t, text, &got, args...); err != nil {
		t.Fatal(err)
	}
	return got
}

func tryWith(t *testing.T, text string, got **cli.Context, args ...string) error {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(configFileVariable, path)
	a := app()
	for _, c := range a.Commands {
		c.Action = func(c *cli.Context) (err error) {
			if *got = c; c.Command.Name == "run" {
				_, err = readConfig(c)
			}
			return err
		}
	}
	return a.Run(append([]string{"warren"}, args...))
}

func TestConfigFileErrors(t *testing.T) {
	for text, want := range map[string]string{
		"\nlisten: :7070\nlisen: :7071":     `:3: "lisen" is not a flag of warren run; did you mean "listen"?`,
		"token: abc":                        `:1: "token" is not a flag of warren run`,
		"listen: [a, b]":                    ":1: listen: expected a single value",
		"listen:":                           ":1: listen: has no value",
		"device: [{serial: /dev/ttyUSB0}]":  ":1: device: expected a list of values",
		"mesh-port: many":                   `:1: mesh-port: "many": must be a whole number`,
		"image-gc-high: 85%":                `:1: image-gc-high: "85%": must be a whole number`,
		"backup-every: 3600":                `:1: backup-every: "3600": write a duration with the units`,
		"pprof: maybe":                      `:1: pprof: "maybe": must be true or false`,
		"manifests: false":                  ":1: manifests: expected a value, got false",
		"listen: [::]:7070":                 `quotes around values like "[::]:7070"`,
		"pprof: true\n---\npprof: false":    ":3: pprof is listed twice",
		"\nlisten: 70700":                   `config.yaml:2: --listen "70700": write PORT or HOST:PORT`,
		"listen: 10.0.0.1":                  `config.yaml:1: --listen "10.0.0.1": write PORT or HOST:PORT`,
		"metrics-listen: :99999":            `config.yaml:1: --metrics-listen ":99999": write PORT or HOST:PORT`,
		"listen: 7070\nadvertise: 7070":     `config.yaml:2: --advertise "7070": write HOST:PORT`,
		"managers: ['m1:port']":             `config.yaml:1: --managers "m1:port": write HOST:PORT`,
		"\n\nlog-level: loud":               `config.yaml:3: --log-level "loud"`,
		"- listen":                          ":1: write NAME: VALUE",
		"listen: :7070\nlisten: :7071":      ":2: listen is listed twice",
		"listen: :7070\n\tlog-level: debug": "line 2: ",
	} {
		var c *cli.Context
		if err := tryWith(t, text, &c, "run"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		} else if exitCode(err) != codeUsage {
			t.Errorf("%q: exit code is not %d", text, codeUsage)
		}
	}
}

// TestConfigFileSpellings writes values as YAML allows, and saves the file as editors do.
func TestConfigFileSpellings(t *testing.T) {
	for text, want := range map[string]string{
		"pprof: yes":                             "pprof=true",
		"pprof: Off":                             "pprof=false",
		"pprof: TRUE":                            "pprof=true",
		"backup-keep: 010":                       "backup-keep=10",
		"backup-keep: 8.0":                       "backup-keep=8",
		"backup-keep: '9'":                       "backup-keep=9",
		"mesh-port: 51_830":                      "mesh-port=51830",
		"mesh-key-age: 0":                        "mesh-key-age=0s",
		"pull-rate: 2000000":                     "pull-rate=2000000",
		"node-name: 007":                         "node-name=007",
		"---\n# nothing\n---\nnode-name: a\n---": "node-name=a",
		"\ufeff# shop\r\nnode-name: a\r\n":       "node-name=a",
	} {
		name, _, _ := strings.Cut(want, "=")
		if got := fmt.Sprintf("%s=%v", name, runWith(t, text, "run").Value(name)); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestPortAlone(t *testing.T) {
	for _, c := range []*cli.Context{
		runWith(t, "listen: 7070\nmetrics-listen: 9100", "run"),
		runWith(t, "", "run", "--listen", "7070", "--metrics-listen", "9100"),
	} {
		if cfg, err := readConfig(c); err != nil || cfg.Listen != ":7070" || cfg.MetricsListen != "127.0.0.1:9100" {
			t.Errorf("listens on %q, metrics on %q: %v", cfg.Listen, cfg.MetricsListen, err)
		}
	}
}

// TestPackagedConfigFile uncomments all settings of the file that the packages install. Every flag has one.
func TestPackagedConfigFile(t *testing.T) {
	text, err := os.ReadFile("../../hack/package/config.yaml")
	if err != nil {
		t.Fatal(err)
	}
	all := regexp.MustCompile(`(?m)^#([a-z0-9-]+:)`).ReplaceAllString(string(text), "$1")
	for _, f := range runCommand().Flags {
		if name := f.Names()[0]; !strings.Contains(all, "\n"+name+":") {
			t.Errorf("hack/package/config.yaml lacks %s", name)
		}
	}
	runWith(t, strings.Replace(all, "\nregistry-ca:", "\n#", 1), "run") // that file would be read
}
