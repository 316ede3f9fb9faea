package guard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/bundle/release/releasetest"
	"warren.io/warren/runtime/node/api"
)

func TestBadProgramsAreReplaced(t *testing.T) {
	const soon = 50 * time.Millisecond
	for _, c := range []struct {
		script, want string
		prepare      func(*rig)
	}{
		{"exit 1", "it did not start (exit status 1)", nil},
		{`say error ',"problem":"no such flag"'; exit 2`, "(exit status 2): no such flag", nil},
		{"say alive; exit 0", "it crashed (exit status 0)", nil},
		{`say alive ',"passed":true'; kill -9 $$`, "it crashed (signal: killed)", nil},
		{"say later; head -c 100000 /dev/zero >&3", "it did not start", nil},
		{"say alive; say restart", "it restarted itself 6 times", nil},
		{"exec sleep 600", "it hung at its start", func(r *rig) { r.limits.start = soon }},
		{"say alive; kill -STOP $$", "no more signs of life", func(r *rig) { r.limits.silence = soon }},
		{"say alive; while :; do :; done", "no more signs of life", func(r *rig) { r.limits.silence = soon }},
		{"", "does not match its checksum", (*rig).damage},
		{"", "another program than was fetched", func(r *rig) { r.store("true") }},
		{"", "no release key", func(r *rig) { os.Remove(r.KeysFile) }},
		{"", "noexec", func(r *rig) { os.Chmod(r.dir.path("new/warren"), 0o600) }},
	} {
		t.Run(c.want, func(t *testing.T) {
			r := newRig(t)
			r.putOnTrial(c.script)
			if c.prepare != nil {
				c.prepare(r)
			}
			for range 2 { // the verdict outlasts the process
				got := r.start().Follow(order(v1.UpgradeTry))
				if got.State != v1.UpgradeFailed || !strings.Contains(got.Message, c.want) {
					t.Fatalf("report = %+v, want Failed with %q", got, c.want)
				}
			}
			if c.script == "" && r.read("ran") != "" {
				t.Error("a program has run that failed its check")
			}
		})
	}
}

func TestLostContactIsJudgedByTheOldProgram(t *testing.T) {
	for want, problem := range map[v1.UpgradeState]error{v1.UpgradeFailed: nil, v1.UpgradeReverted: ErrCutOff} {
		r := newRig(t)
		r.limits.problem = 50 * time.Millisecond
		if problem != nil {
			r.limits.cure = 50 * time.Millisecond
		}
		r.putOnTrial(`live ',"problem":"no manager","cutOff":true'`)
		u := r.start()
		r.awaitAnswer(u, v1.UpgradeTry, v1.UpgradeTrying)
		end := u.Watch(t.Context(), Vitals{Probe: func(context.Context) error { return problem }})
		r.awaitAnswer(u, v1.UpgradeTry, want)
		end(nil)
	}
}

func TestBrokenDiskExcusesSilence(t *testing.T) {
	r := newRig(t)
	r.limits.start = r.limits.tick
	asked := 0
	r.DiskBroken = func(context.Context) bool { asked++; return asked < 3 }
	r.putOnTrial("exec sleep 600")
	if r.start(); asked < 4 {
		t.Errorf("the guard went back after %d looks at the disk, want 4: the program needs time to recover, too", asked)
	}
}

func TestDiskFaultIsNotBlamedOnTheRelease(t *testing.T) {
	for want, spoil := range map[string]func(*rig){
		"input/output error": func(r *rig) {
			program := r.dir.path("new/warren")
			r.must(errors.Join(os.Remove(program), os.Symlink("/proc/self/mem", program))) // address 0 gives EIO
		},
		"the data disk was broken": func(r *rig) { r.DiskBroken = func(context.Context) bool { return true } },
	} {
		r := newRig(t)
		r.putOnTrial("kill -BUS $$")
		spoil(r)
		got := r.start().Follow(order(v1.UpgradeTry))
		if got.State != v1.UpgradeReverted || !strings.Contains(got.Message, want) {
			t.Errorf("report = %+v, want Reverted with %q", got, want)
		}
	}
}

func TestSignalStopsWithoutBlame(t *testing.T) {
	r := newRig(t)
	p := r.putOnTrial("live")
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if u, err := r.tryStart(ctx); u != nil || err != nil {
		t.Fatalf("launch = %v, %v, want a stop", u, err)
	}
	if got := r.stored().Trial; got != (upgrade.Trial{Program: p}) {
		t.Errorf("trial = %+v, want it unchanged", got)
	}
}

// With its default OOMPolicy, systemd stops the guard as soon as the kernel has chosen the child, before that has exited.
func TestSignalDoesNotHideAKill(t *testing.T) {
	for onSignal, fails := range map[string]bool{"kill -9 $$": true, "say stop; kill -9 $$": false, "exit 1": false} {
		r := newRig(t)
		r.putOnTrial("trap '" + onSignal + "' TERM; say alive; echo >trapped; live")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			u, err := r.tryStart(ctx)
			if u != nil {
				err = errors.New("the old program runs in spite of the signal")
			}
			ended <- err
		}()
		r.await("the program handles the signal", func() bool { return r.read("trapped") != "" })
		stop()
		r.must(<-ended)
		state := r.stored()
		if failed := state.Setback.Blame == upgrade.Certain; failed != fails || state.Trial.Exists() == fails {
			t.Errorf("%s: state = %+v, want a failed trial: %t", onSignal, state, fails)
		}
	}
}

func TestOnlyRepeatedResetsFail(t *testing.T) {
	r := newRig(t)
	r.putOnTrial("cp programs/state.json running; say stop")
	startAndKill := func(boot string) *Upgrader {
		r.boot = boot
		u := r.start()
		r.must(os.WriteFile(r.dir.path(stateName), []byte(r.read("running")), 0o600))
		return u
	}
	for i := range 2 * maxResets {
		if r.boot = fmt.Sprint("orderly", i); r.start() != nil {
			t.Fatalf("orderly reboot %d has ended the trial", i)
		}
	}
	for _, boot := range []string{"1", "1", "1", "1", "2", "3"} {
		if startAndKill(boot) != nil {
			t.Fatalf("the trial has ended in boot %s", boot)
		}
	}
	r.awaitAnswer(startAndKill("4"), v1.UpgradeTry, v1.UpgradeFailed)
}

func TestResetsAreForgotten(t *testing.T) {
	r := newRig(t)
	r.limits.stable = 5 * r.limits.tick
	p := r.putOnTrial("say alive; while grep -q resets programs/state.json; do sleep 0.02; done; say stop")
	r.must(r.note(upgrade.Trial{Program: p}, func(t *upgrade.Trial) { t.Resets = maxResets - 1 }))
	if r.start() != nil {
		t.Errorf("state = %+v, want a trial without resets", r.stored())
	}
}

func TestGoingBackNeedsNoWrite(t *testing.T) {
	r := newRig(t)
	r.putOnTrial("ln -s missing/file programs/state.json.new; exit 1")
	for range 2 {
		r.awaitAnswer(r.start(), v1.UpgradeTry, v1.UpgradeFailed)
	}
	if runs := len(r.read("ran")); runs != 1 {
		t.Errorf("the program has run %d times, want once", runs)
	}
}

func TestKeyOutlastsRestartAndCrash(t *testing.T) {
	r := newRig(t)
	r.putOnTrial(`if [ -z "$WARREN_HANDOVER" ]; then say restart ',"key":"first"'; exit; fi
		cat <&"$WARREN_HANDOVER" >got; say alive ',"key":"second"'; say alive`)
	r.start()
	if child, old := r.read("got"), api.TakeKey(); child != "first" || old != "second" {
		t.Errorf("the child got %q and the old program %q, want first and second", child, old)
	}
}

func TestCrashJustAfterConfirmationDoesNotGoBack(t *testing.T) {
	r := newRig(t)
	r.putOnTrial(`sed -i 's/"trial"/"confirmed"/' programs/state.json; kill -9 $$`)
	if r.tryStart(t.Context()); r.executed == "" {
		t.Errorf("the confirmed program does not run; state = %+v", r.stored())
	}
}

func TestPackageWinsUnlessItIsOlder(t *testing.T) {
	for installed, wins := range map[string]bool{"1.1.5": false, "1.2": true, "1.10": true} {
		r := newRig(t)
		r.self.Base.Version = installed
		p := r.putOnTrial("say stop")
		if u := r.start(); (u != nil) != wins || wins && u.Fallback() != "" {
			t.Errorf("%s beside a trial of 1.2: got %+v", installed, u)
		}
		r.must(r.dir.save(upgrade.State{Confirmed: p}))
		os.Remove(r.KeysFile) // a confirmed program outlasts its key
		if r.tryStart(t.Context()); (r.executed == "") != wins {
			t.Errorf("%s beside a confirmed 1.2: executed %q", installed, r.executed)
		}
	}
}

func TestDamagedConfirmedProgram(t *testing.T) {
	for rollbackTo, want := range map[string]error{"1.1": nil, "1.1.5": ErrTooOld} {
		r := newRig(t)
		p := r.store("")
		p.RollbackTo = rollbackTo
		r.must(r.dir.save(upgrade.State{Confirmed: p}))
		r.damage()
		u, err := r.tryStart(t.Context())
		if !errors.Is(err, want) || r.executed != "" {
			t.Fatalf("error = %v and executed = %q, want %v and nothing", err, r.executed, want)
		}
		if err == nil {
			r.awaitAnswer(u, v1.UpgradeFetch, v1.UpgradeFetching)
		}
	}
}

func TestSlowCheckIsReportedAsSuch(t *testing.T) {
	r := newRig(t)
	p, file := r.store(""), r.dir.path("new/warren")
	r.must(errors.Join(os.Remove(file), syscall.Mkfifo(file, 0o700)))
	p.RollbackTo = "1.1.5"
	err := r.self.Exec(r.dir, p, time.Millisecond)
	r.must(os.WriteFile(file, nil, 0)) // ends the check
	if !errors.Is(err, ErrTooOld) {
		t.Fatalf("error = %v, want ErrTooOld", err)
	}
	for text, want := range map[string]bool{"took more than 1ms": true, "try again": true, "cannot be run": false} {
		if got := strings.Contains(err.Error(), text); got != want {
			t.Errorf("%q contains %q = %t, want %t", err, text, got, want)
		}
	}
}

func TestLostStateDoesNotHideAnUpgrade(t *testing.T) {
	for cause, spoil := range map[string]func(*rig) error{
		"is damaged":            func(r *rig) error { return os.Truncate(r.dir.path(stateName), 9) },
		"no such file":          func(r *rig) error { return os.Remove(r.dir.path(stateName)) },
		"other users can write": func(r *rig) error { return os.Chmod(string(r.dir), 0o777) },
	} {
		t.Run(cause, func(t *testing.T) {
			r := newRig(t)
			beforeDisk := r.start()
			r.must(r.dir.save(upgrade.State{Confirmed: r.store("")}))
			next := release.Statement{Build: release.Build{Version: "1.3"}, RollbackTo: "1.2"}
			r.must(releasetest.Store(r.dir.path("later"), []byte(prelude), next, r.key))
			r.must(spoil(r))
			if !beforeDisk.MissedState() {
				t.Error("a node whose disk came late goes on to open the data")
			}
			_, ofNode := r.tryStart(t.Context())
			successor, _ := r.self.Successor(r.dir)
			for _, err := range []error{ofNode, r.self.Exec(r.dir, successor, time.Minute)} {
				if !errors.Is(err, ErrTooOld) || r.executed != "" {
					t.Fatalf("error = %v and executed = %q, want ErrTooOld and nothing", err, r.executed)
				}
				if text := err.Error(); !strings.Contains(text, cause) || !strings.Contains(text, "package of 1.2") {
					t.Errorf("error = %v, want the cause and the package of 1.2", err)
				}
			}
			r.self.Base.Version = "1.2"
			r.start()
		})
	}
}

func TestStateThatComesLateOrIsUnusable(t *testing.T) {
	for name, spoil := range map[string]func(*rig) error{
		"damaged":            func(r *rig) error { return os.Truncate(r.dir.path(stateName), 9) },
		"writable by others": func(r *rig) error { return os.Chmod(string(r.dir), 0o777) },
	} {
		r := newRig(t)
		u := r.start()
		if r.putOnTrial(""); !u.MissedState() {
			t.Error("a state that came late is not noticed")
		}
		r.must(spoil(r))
		if r.start().MissedState() || r.read("ran") != "" {
			t.Errorf("a state that is %s is used", name)
		}
	}
}
