package check

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
)

// expect compares each finding with a line that has its result and a part of its text.
func expect(t *testing.T, got []Finding, want ...string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%+v, want %q", got, want)
	}
	for i, f := range got {
		result, text, _ := strings.Cut(want[i], " ")
		if string(f.Result) != result || !strings.Contains(f.Message+" "+f.Remedy, text) || (f.Remedy != "") != (f.Result == Warning || f.Result == Failed) {
			t.Errorf("%+v, want %q", f, want[i])
		}
	}
}

func TestDisk(t *testing.T) {
	for want, change := range map[string]func(*unix.Statfs_t){
		"ok 4Gi are free":      func(*unix.Statfs_t) {},
		"warning only 400Mi":   func(s *unix.Statfs_t) { s.Bavail = 100 << 10 },
		"failed only 4Mi":      func(s *unix.Statfs_t) { s.Bavail = 1 << 10 },
		"failed no inodes":     func(s *unix.Statfs_t) { s.Files = 10 },
		"failed read-only":     func(s *unix.Statfs_t) { s.Flags = unix.ST_RDONLY },
		"failed noexec":        func(s *unix.Statfs_t) { s.Flags = unix.ST_NOEXEC },
		"failed is on NFS":     func(s *unix.Statfs_t) { s.Type = unix.NFS_SUPER_MAGIC },
		"warning is in memory": func(s *unix.Statfs_t) { s.Type = unix.TMPFS_MAGIC },
	} {
		stat := unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC, Bsize: 4096, Blocks: 2 << 20, Bavail: 1 << 20}
		change(&stat)
		expect(t, judgeDisk("/data", &stat, true), want)
	}
	dir := filepath.Join(t.TempDir(), "not", "yet")
	if got := disk(dir, true); strings.Contains(fmt.Sprint(got), "no such file") {
		t.Errorf("a directory that the first start creates: %+v", got)
	}
}

func TestClock(t *testing.T) {
	built := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	expect(t, clock(built, built, true, nil), "ok time server")
	expect(t, clock(built, built, false, nil), "warning it is not synchronized with a time server")
	expect(t, clock(time.Unix(0, 0), built, false, nil), "failed earlier than the build date")
	expect(t, clock(built, built, false, map[string]time.Duration{"m:7070": time.Second}), "ok agrees")
	expect(t, clock(built, built, true, map[string]time.Duration{"a:7070": time.Hour, "b:7070": -time.Hour}),
		"warning 1h0m0s behind that of the manager a:7070", "warning 1h0m0s ahead of that of the manager b:7070")
}

func TestControlGroups(t *testing.T) {
	root := t.TempDir()
	expect(t, controlGroups(root), "failed no control groups")
	for path, text := range map[string]string{
		"proc/self/mountinfo":              "35 24 0:30 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
		"sys/fs/cgroup/cgroup.controllers": "cpu pids\n", "boot/firmware/cmdline.txt": "",
	} {
		path = filepath.Join(root, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	expect(t, controlGroups(root), "warning cgroup_enable=memory to the line in /boot/firmware/cmdline.txt")
	if _, err := os.Stat(filepath.Join(root, "sys/fs/cgroup/cgroup.subtree_control")); err == nil {
		t.Error("a controller was enabled")
	}
}

func TestOthersAtAddresses(t *testing.T) {
	plain, secure := httptest.NewServer(http.NotFoundHandler()), httptest.NewTLSServer(http.NotFoundHandler())
	defer plain.Close()
	defer secure.Close()
	for _, s := range []*httptest.Server{plain, secure} {
		address := s.Listener.Addr().String()
		e := &examination{Config: Config{Manager: address, Listen: address}}
		got, _ := e.managers(t.Context())
		expect(t, got, "failed other than a manager")
		_, port, _ := net.SplitHostPort(address)
		if got := e.ports(); !slices.ContainsFunc(got, func(f Finding) bool { return f.Result == Failed && strings.Contains(f.Message, "TCP port "+port) }) {
			t.Errorf("a port in use: %+v", got)
		}
	}
}

func TestPeers(t *testing.T) {
	up, silent := host.PeerState{Name: "up", Handshake: time.Unix(1, 0)}, host.PeerState{Name: "gone", Silent: true}
	e := &examination{Config: Config{MeshPort: 7072}, identity: membership.Identity{Role: v1.RoleWorker}, running: &runningNode{}}
	expect(t, e.judgePeers([]host.PeerState{up}, nil), "ok all other nodes")
	expect(t, e.judgePeers([]host.PeerState{up}, []string{"10.0.0.1"}), "warning no images can come from 10.0.0.1")
	expect(t, e.judgePeers([]host.PeerState{up, silent}, []string{"10.0.0.3"}), "warning no UDP gets through to gone, or nothing runs there")
	expect(t, e.judgePeers([]host.PeerState{silent}, []string{"10.0.0.3"}), "failed UDP ports 7072 and 7073")
}

func TestProblemsOfTheRunningNodeAreShownOnce(t *testing.T) {
	found := []Finding{failed("its clock is wrong").try("set it")}
	var e examination
	expect(t, e.otherProblems(found))
	e.running = &runningNode{problems: append(fitnessOf(found).Problems, "ipv6-publish is not in force")}
	expect(t, e.otherProblems(found), "warning ipv6-publish")
}
