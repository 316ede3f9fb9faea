package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/tasklog"
)

const plenty = 1 << 40

func service(name string) host.LogOrigin {
	return host.LogOrigin{Workload: meta.Key{Kind: "Service", Name: name}, Template: "abc"}
}

func job(name, cronJob string) host.LogOrigin {
	return host.LogOrigin{Workload: meta.Key{Kind: "Job", Name: name}, CronJob: cronJob}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(s *Store, name, text string) {
	l := tasklog.New(filepath.Join(s.dir, name), 1<<20, 0)
	l.Copy("stdout", strings.NewReader(text))
	l.Close()
}

func keep(t *testing.T, s *Store, name, text string) {
	t.Helper()
	must(t, s.SetOrigin(name, 1, service("web")))
	write(s, name, text)
	must(t, s.Keep(name, true))
}

func list(t *testing.T, s *Store) []host.LogInfo {
	t.Helper()
	all, err := s.List()
	must(t, err)
	return all
}

func read(t *testing.T, s *Store, id string) (lines []string) {
	t.Helper()
	dir, _, err := s.Locate(id)
	must(t, err)
	must(t, tasklog.Read(t.Context(), dir, tasklog.Options{Tail: -1}, func(l tasklog.Line) error {
		lines = append(lines, l.Text)
		return nil
	}))
	return lines
}

func TestKeepRenamesAndSurvivesARestart(t *testing.T) {
	s := New(t.TempDir())
	must(t, s.SetOrigin("web-1-1", 1, service("web")))
	write(s, "web-1-1", "panic\n")
	id := list(t, s)[0].ID
	before, err := os.Stat(filepath.Join(s.dir, "web-1-1", "current.log"))
	must(t, err)
	must(t, s.Keep("web-1-1", true))
	keep(t, s, "silent-1-1", "")

	s = New(s.dir)
	all := list(t, s)
	if len(all) != 1 || all[0].LogOrigin != service("web") || !all[0].Failed {
		t.Fatalf("logs = %+v, want the failed one of web", all)
	}
	dir, _, err := s.Locate(id)
	must(t, err)
	after, err := os.Stat(filepath.Join(dir, "current.log"))
	must(t, err)
	if !os.SameFile(before, after) {
		t.Error("the log was copied, want it renamed")
	}
}

func TestTasksWithTheSameNameHaveSeparateLogs(t *testing.T) {
	s := New(t.TempDir())
	texts := []string{"first", "second"}
	for i, text := range texts {
		must(t, s.SetOrigin("migrate.1", int64(i+1), job("migrate", "")))
		write(s, "migrate.1", text)
	}
	for i, text := range texts {
		if got := read(t, s, list(t, s)[i].ID); !slices.Equal(got, []string{text}) {
			t.Errorf("log %d = %q, want %q", i, got, text)
		}
	}
}

func TestDamagedOriginLeavesTheLogReadable(t *testing.T) {
	s := New(t.TempDir())
	write(s, "web-1-1", "panic\n")
	must(t, os.WriteFile(filepath.Join(s.dir, "web-1-1", originFile), nil, 0o600))
	must(t, s.Keep("web-1-1", false))
	if got := read(t, s, list(t, s)[0].ID); !slices.Equal(got, []string{"panic"}) {
		t.Errorf("lines = %q, want panic", got)
	}
}

func TestLocateRefusesPaths(t *testing.T) {
	for _, id := range []string{"", "..", "../x", "a/b", keptDir, "a@1/../.."} {
		if _, _, err := New(t.TempDir()).Locate(id); !errors.Is(err, host.ErrNotFound) {
			t.Errorf("Locate(%q) = %v, want not found", id, err)
		}
	}
}

func TestLogsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(t.TempDir())
		go s.Run(t.Context(), host.LogRetention{Age: 24 * time.Hour, Size: plenty}, logr.Discard())
		keep(t, s, "web-1-1", "panic\n")
		for _, want := range []int{1, 0} {
			time.Sleep(13 * time.Hour)
			synctest.Wait()
			if got := len(list(t, New(s.dir))); got != want {
				t.Errorf("%d logs on disk, want %d", got, want)
			}
		}
	})
}

func TestNewSizeLimitAppliesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(t.TempDir())
		go s.Run(t.Context(), host.LogRetention{Age: 24 * time.Hour, Size: plenty}, logr.Discard())
		keep(t, s, "web-1-1", "panic\n")
		for _, size := range []int64{plenty / 2, 0} {
			s.SetLimits(host.LogRetention{Age: 24 * time.Hour, Size: size})
			<-time.After(time.Minute)
			synctest.Wait()
			if got := len(list(t, New(s.dir))); (got > 0) != (size > 0) {
				t.Errorf("%d logs on disk with a limit of %d bytes", got, size)
			}
		}
	})
}

func TestLongLogKeepsItsEnd(t *testing.T) {
	for name, c := range map[string]struct{ limit, spare int64 }{
		"over the limit": {1 << 20, plenty},
		"disk is short":  {plenty, -plenty},
	} {
		t.Run(name, func(t *testing.T) {
			s := New(t.TempDir())
			keep(t, s, "web-1-1", strings.Repeat("noise\n", 60_000)+"panic\n")
			left, err := s.prune(host.LogRetention{Age: time.Hour, Size: c.limit}, time.Now(), c.spare)
			must(t, err)
			if size := tasklog.Size(left[0].dir); size > endSize {
				t.Errorf("size = %d, want at most %d", size, endSize)
			}
			if got := slices.Compact(read(t, s, left[0].ID)); !slices.Equal(got, []string{"noise", "panic"}) {
				t.Errorf("lines = %q, want noise, then panic", got)
			}
		})
	}
}

func TestZeroLimitKeepsNothing(t *testing.T) {
	for _, limits := range []host.LogRetention{{Age: time.Hour}, {Size: plenty}} {
		s := New(t.TempDir())
		keep(t, s, "web-1-1", "panic\n")
		_, err := s.prune(limits, time.Now(), plenty)
		must(t, err)
		if all := list(t, New(s.dir)); len(all) != 0 {
			t.Errorf("with %+v, logs = %+v, want none", limits, all)
		}
	}
}

func TestOthersDoNotDisplaceAFailedRevision(t *testing.T) {
	const budget = 4 << 20
	cronRun := func(name string) host.LogOrigin { return job(name, "report") }
	for name, c := range map[string]struct {
		origin func(name string) host.LogOrigin
		size   int64
		failed bool
	}{
		"a noisy CronJob":      {cronRun, 30 << 20, true},
		"a minutely CronJob":   {cronRun, 100, true},
		"many Jobs":            {func(name string) host.LogOrigin { return job(name, "") }, 100, true},
		"a noisy service":      {func(string) host.LogOrigin { return service("noisy") }, 30 << 20, true},
		"many services":        {service, 100, false},
		"its own later update": {func(string) host.LogOrigin { return service("web") }, 30 << 20, false},
	} {
		t.Run(name, func(t *testing.T) {
			night := time.Now()
			rollback := &keptLog{size: endSize}
			rollback.LogInfo = host.LogInfo{LogOrigin: service("web"), Removed: night, Failed: true}
			logs := []*keptLog{rollback}
			for i := 1; i < 1000; i++ {
				info := host.LogInfo{LogOrigin: c.origin(fmt.Sprint("x", i)), Failed: c.failed}
				info.Removed = night.Add(time.Duration(i) * time.Minute)
				logs = append(logs, &keptLog{LogInfo: info, size: c.size})
			}
			sizes := shareOut(retained(logs, time.Time{}), budget)
			if sizes[rollback] != endSize {
				t.Errorf("the failed revision keeps %d bytes, want %d", sizes[rollback], endSize)
			}
			if sizes[logs[len(logs)-1]] == 0 {
				t.Error("the newest log is deleted, want it kept")
			}
			var used int64
			for _, size := range sizes {
				used += size + overhead
			}
			if used > budget {
				t.Errorf("logs use %d bytes, want at most %d", used, budget)
			}
		})
	}
}
