//go:build e2e

package leaseguard

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/leases"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == Command {
		Main(os.Args[2:])
		return
	}
	os.Exit(m.Run())
}

// guarded is a shell as the first process of a PID namespace, with a guard and without a shim.
type guarded struct {
	*testing.T
	shell  *exec.Cmd
	guard  int
	lease  string
	input  *os.File
	output *bufio.Scanner
}

func startGuarded(t *testing.T, lease time.Duration) *guarded {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	g := &guarded{T: t, shell: exec.Command("bash"), lease: filepath.Join(t.TempDir(), "db")}
	g.shell.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	stdin, input, err := os.Pipe()
	g.must(err)
	output, err := g.shell.StdoutPipe()
	g.must(err)
	g.shell.Stdin, g.input, g.output = stdin, input, bufio.NewScanner(output)
	g.must(g.shell.Start())
	hang := time.AfterFunc(time.Minute, func() { _ = input.Close() }) // the shell then exits with 0
	t.Cleanup(func() {
		hang.Stop()
		_ = g.shell.Process.Kill()
	})
	g.renew(lease)
	g.must(Start(os.Args[0], Writer{PID: g.shell.Process.Pid, Lease: g.lease}, func(pid int) { g.guard = pid }))
	return g
}

func (g *guarded) must(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g *guarded) renew(length time.Duration) (until time.Duration) {
	until = leases.BootTime() + length
	text, err := json.Marshal(leases.Lease{Until: until})
	g.must(err)
	g.must(os.WriteFile(g.lease+".new", text, 0o600))
	g.must(os.Rename(g.lease+".new", g.lease))
	return until
}

func (g *guarded) run(command string) {
	_, err := g.input.WriteString(command + "\n")
	g.must(err)
}

func (g *guarded) expect(command, want string) {
	g.Helper()
	if g.run(command); !g.output.Scan() || g.output.Text() != want {
		g.Fatalf("%s: the output is %q, want %q", command, g.output.Text(), want)
	}
}

func (g *guarded) awaitDeathBy(want syscall.Signal) {
	g.Helper()
	_ = g.shell.Wait()
	if status := g.shell.ProcessState.Sys().(syscall.WaitStatus); !status.Signaled() || status.Signal() != want {
		g.Fatalf("the writer has ended with %v, want %v", g.shell.ProcessState, want)
	}
}

func TestWriterDiesWithItsGuard(t *testing.T) {
	g := startGuarded(t, time.Hour)
	g.expect("exec setpriv --reuid 65534 bash -c 'echo changed; read'", "changed") // as databases drop their privileges
	g.must(syscall.Kill(g.guard, syscall.SIGKILL))
	g.awaitDeathBy(syscall.SIGKILL)
}

func TestWriterDiesWithItsLease(t *testing.T) {
	for name, signal := range map[string]syscall.Signal{"guard at work": syscall.SIGCONT, "guard stopped": syscall.SIGSTOP} {
		t.Run(name, func(t *testing.T) {
			g := startGuarded(t, 5*time.Second)
			first := leases.BootTime()
			until := g.renew(9 * time.Second)
			g.expect("sleep 3; echo renewed", "renewed")
			g.must(syscall.Kill(g.guard, signal))
			g.awaitDeathBy(syscall.SIGKILL)
			if now := leases.BootTime(); now < until {
				t.Errorf("the writer was killed after %s, before the end of its renewed lease", now-first)
			}
		})
	}
}

func TestGuardedWriterGetsItsSignals(t *testing.T) {
	g := startGuarded(t, time.Hour)
	g.must(Start(os.Args[0], Writer{PID: g.shell.Process.Pid, Lease: g.lease}, func(int) {})) // as after a restart of warren
	g.expect("trap 'echo caught' USR1; kill -USR1 $$", "caught")
	g.run("ulimit -c 0; ulimit -s 256; f() { f; }; f")
	g.awaitDeathBy(syscall.SIGSEGV)
}

// A shutdown without systemd sends SIGTERM to all processes, and a database needs time to stop.
func TestGuardOutlastsRequestsToStop(t *testing.T) {
	g := startGuarded(t, time.Hour)
	g.expect("trap 'echo caught' USR1; echo ready", "ready")
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		g.must(syscall.Kill(g.guard, signal))
		g.expect("kill -USR1 $$", "caught") // which passes through the guard
	}
	g.expect("sleep 1; echo alive", "alive")
}

// Under a real-time policy, the writer has stopped for its next signal whenever its guard gets to run.
func TestFloodOfSignalsHoldsUpNoRenewal(t *testing.T) {
	g := startGuarded(t, 4*time.Second)
	g.renew(time.Hour)
	var allowed, one unix.CPUSet
	g.must(unix.SchedGetaffinity(0, &allowed))
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	g.must(errors.Join(unix.SchedSetaffinity(g.guard, &one), unix.SchedSetaffinity(g.shell.Process.Pid, &one)))
	if err := unix.SchedSetAttr(g.shell.Process.Pid, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0); err != nil {
		t.Skipf("needs a real-time policy: %v", err)
	}
	g.expect("SECONDS=0; while ((SECONDS < 8)); do kill -WINCH $$; done; echo alive", "alive")
}

func TestLiftedLeaseEndsOnlyTheGuard(t *testing.T) {
	g := startGuarded(t, time.Hour)
	g.renew(2 * unlimited)
	guard, err := openTracee(g.guard)
	g.must(err)
	for hang := time.Now().Add(time.Minute); !guard.hasExited(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(hang) {
			t.Fatal("the guard is still there")
		}
	}
	g.expect("echo alive", "alive")
}
