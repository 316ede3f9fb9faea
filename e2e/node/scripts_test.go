//go:build e2e

package node

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

var update = flag.Bool("update", false, "write what is printed now into the scripts")

// TestScripts runs the scripts in testdata, each with a host of its own on which nothing runs yet. They have these commands besides those of
// testscript:
//
//	starts FLAGS               run warren until it is ready; its log is node.log
//	ends                       send SIGTERM
//	warren|warrenctl ARGS      run a program on the host as root; it must exit with code 0, or with "! " with any other
//	exits CODE PROGRAM ARGS    the same with another exit code
//	nobody CODE PROGRAM ARGS   the same as an unprivileged user
//	awaits TEXT PROGRAM ARGS   repeat the program until its output contains TEXT
//
// $DATA and $RUN are the node's directories, shown as DATA and RUN in the output. $HELLO is the archive of the demo image.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts: ", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			t.Parallel()
			s := &scriptHost{w: harness.New(t).Add("a")}
			testscript.Run(t, testscript.Params{Files: []string{file}, Setup: s.setup, UpdateScripts: *update, Cmds: map[string]func(*testscript.TestScript, bool, []string){
				"starts": s.starts, "ends": s.ends, "exits": s.exits, "nobody": s.nobody, "awaits": s.awaits,
				"warren": s.program("warren"), "warrenctl": s.program("warrenctl"),
			}})
		})
	}
}

// scriptHost is the host of a script.
type scriptHost struct{ w *harness.Node }

func (s *scriptHost) setup(env *testscript.Env) error {
	s.w.LogFile = filepath.Join(env.WorkDir, "node.log")
	env.Setenv("DATA", s.w.DataDir)
	env.Setenv("RUN", s.w.RunDir)
	env.Setenv("HELLO", artifacts.HelloTar)
	env.Setenv("WARREN_SERVER", "unix://"+s.w.Socket())
	return nil
}

func (s *scriptHost) starts(ts *testscript.TestScript, _ bool, flags []string) {
	s.w.StartAlone(flags...)
	s.w.AwaitReady()
}

func (s *scriptHost) ends(*testscript.TestScript, bool, []string) { s.w.Terminate() }

func (s *scriptHost) program(name string) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if code := s.run(ts, 0, name, args); (code == 0) == neg {
			ts.Fatalf("exit code %d", code)
		}
	}
}

func (s *scriptHost) exits(ts *testscript.TestScript, _ bool, args []string) { s.codeOf(ts, 0, args) }

// nobody runs a program without rights and without membership in any group of ours.
func (s *scriptHost) nobody(ts *testscript.TestScript, _ bool, args []string) {
	s.codeOf(ts, 65534, args)
}

func (s *scriptHost) codeOf(ts *testscript.TestScript, uid int, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	if code := s.run(ts, uid, args[1], args[2:]); code != want {
		ts.Fatalf("exit code %d, want %d", code, want)
	}
}

func (s *scriptHost) awaits(ts *testscript.TestScript, _ bool, args []string) {
	s.w.AwaitText(regexp.QuoteMeta(args[0]), func() string { return s.call(ts, 0, args[1], args[2:]).Text() })
}

func (s *scriptHost) run(ts *testscript.TestScript, uid int, program string, args []string) int {
	r := s.call(ts, uid, program, args)
	same := strings.NewReplacer(s.w.DataDir, "DATA", s.w.RunDir, "RUN") // on all hosts
	_, _ = same.WriteString(ts.Stdout(), r.Out)
	_, _ = same.WriteString(ts.Stderr(), r.Stderr)
	return r.Code
}

// call runs warren or warrenctl on the host with the script's directory and environment.
func (s *scriptHost) call(ts *testscript.TestScript, uid int, name string, args []string) harness.Result {
	program := s.w.Binary(name)
	if uid != 0 {
		id := strconv.Itoa(uid)
		args = append([]string{"--reuid", id, "--regid", id, "--clear-groups", program}, args...)
		program = "setpriv"
	}
	cmd := s.w.Program(program, args...)
	cmd.Dir = ts.MkAbs(".")
	cmd.Env = append(os.Environ(), "WARREN_SERVER="+ts.Getenv("WARREN_SERVER"), "WARREN_KEYS="+ts.Getenv("WARREN_KEYS"))
	return harness.Run(s.w.T, cmd)
}
