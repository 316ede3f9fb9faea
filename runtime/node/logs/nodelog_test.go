package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
)

func write(t *testing.T, l *NodeLog, lines string) {
	t.Helper()
	if _, err := fmt.Fprintln(l, lines); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, l *NodeLog, q *rpc.NodeLogRequest) *rpc.NodeLogResponse {
	t.Helper()
	all := &rpc.NodeLogResponse{}
	err := l.Read(t.Context(), q, func(m *rpc.NodeLogResponse) error {
		proto.Merge(all, m)
		_, err := proto.Marshal(m)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func expect(t *testing.T, l *NodeLog, q *rpc.NodeLogRequest, want string) {
	t.Helper()
	if got := read(t, l, q); strings.Join(got.Lines, " ") != want || got.Notice != "" {
		t.Errorf("Read(%v) = %v, want %q", q, got, want)
	}
}

func TestRestartAndReboot(t *testing.T) {
	dir := t.TempDir()
	l := openNodeLog(dir, "one")
	expect(t, l, &rpc.NodeLogRequest{}, "")
	write(t, l, "a\nb")
	cursor := read(t, l, &rpc.NodeLogRequest{Tail: new(int64(0))}).Cursor

	l = openNodeLog(dir, "one")
	write(t, l, "c")
	expect(t, l, &rpc.NodeLogRequest{MaxAge: int64(time.Hour)}, "a b c")
	expect(t, l, &rpc.NodeLogRequest{MaxAge: 1}, "")
	expect(t, l, &rpc.NodeLogRequest{Since: time.Now().Add(time.Hour).UnixNano()}, "")
	expect(t, l, &rpc.NodeLogRequest{Tail: new(int64(2))}, "b c")
	expect(t, l, &rpc.NodeLogRequest{After: cursor}, "c")

	l = openNodeLog(dir, "two")
	write(t, l, "d")
	expect(t, l, &rpc.NodeLogRequest{After: cursor}, "d")
}

func TestFollowAcrossRotations(t *testing.T) {
	l := openNodeLog(t.TempDir(), "boot")
	var want []string
	var cursors []string
	err := l.Read(t.Context(), &rpc.NodeLogRequest{Follow: true}, func(m *rpc.NodeLogResponse) error {
		if !slices.Equal(m.Lines, want) || m.Notice != "" {
			t.Fatalf("got %.10q and notice %q, want %.10q", m.Lines, m.Notice, want)
		}
		if cursors = append(cursors, m.Cursor); len(cursors) == 500 {
			return io.EOF
		}
		want = []string{fmt.Sprintf("%-4000d", len(cursors))}
		write(t, l, want[0])
		return nil
	})
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	late := read(t, l, &rpc.NodeLogRequest{After: cursors[1]})
	if late.Notice == "" || len(late.Lines)*4000 > 2*maxFile {
		t.Errorf("a late reader got %d lines and notice %q, want at most two files and a notice", len(late.Lines), late.Notice)
	}
}

func TestDamagedFiles(t *testing.T) {
	const alphabet = "019 -\n\n\xff\x00a"
	random := rand.New(rand.NewPCG(1, 2))
	l := openNodeLog(t.TempDir(), "boot")
	write(t, l, "first\nlast")
	for range 200 {
		junk := make([]byte, random.IntN(100))
		for i := range junk {
			junk[i] = alphabet[random.IntN(len(alphabet))]
		}
		if err := os.WriteFile(l.previous(), junk, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := read(t, l, &rpc.NodeLogRequest{}).Lines; !slices.Contains(got, "last") {
			t.Fatalf("after %q: got %q, want the last line", junk, got)
		}
	}
}

func TestCrashIsKept(t *testing.T) {
	const variable = "NODELOG_TEST_CRASH_IN"
	if dir := os.Getenv(variable); dir != "" {
		panic(fmt.Sprint("on purpose ", openNodeLog(dir, "boot").KeepCrashes()))
	}
	dir := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestCrashIsKept$")
	child.Env = append(os.Environ(), variable+"="+dir)
	if child.Run() == nil {
		t.Fatal("the child did not crash")
	}
	l := openNodeLog(dir, "boot")
	if err := errors.Join(l.KeepCrashes(), l.KeepCrashes()); err != nil {
		t.Fatal(err)
	}
	if got := read(t, l, &rpc.NodeLogRequest{}).String(); strings.Count(got, "panic: on purpose") != 1 {
		t.Errorf("log = %s, want the crash once", got)
	}
}

func TestJournalHasWhatCameBefore(t *testing.T) {
	l := openNodeLog(t.TempDir(), "boot")
	write(t, l, "kept")
	entry := func(boot string, up, age time.Duration, message string) string {
		return fmt.Sprintf(`echo '{"_BOOT_ID":%q,"__MONOTONIC_TIMESTAMP":"%d","__REALTIME_TIMESTAMP":"%d","MESSAGE":%s}'`+"\n",
			boot, up.Microseconds(), time.Now().Add(-age).UnixMicro(), message)
	}
	script := "#!/bin/sh\n" + entry("ab", uptime(), 0, `"kept"`) + entry("ab", 0, time.Minute, `"rotated"`) +
		entry("ab", 0, time.Minute, "[255]") + entry("cd", 2*uptime(), 24*time.Hour, `"yesterday"`)
	l.Journal = &readJournal{Program: filepath.Join(t.TempDir(), "journalctl"), BootID: "a-b",
		Unit: func(context.Context) (string, error) { return "warren.service", nil }}
	if got := read(t, l, &rpc.NodeLogRequest{}); got.Notice == "" || len(got.Lines) != 1 {
		t.Errorf("without the program: %v, want the kept line and a notice", got)
	}
	if err := os.WriteFile(l.Journal.Program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	expect(t, l, &rpc.NodeLogRequest{}, "yesterday rotated kept")
	expect(t, l, &rpc.NodeLogRequest{Tail: new(int64(2))}, "rotated kept")
	expect(t, l, &rpc.NodeLogRequest{MaxAge: int64(time.Hour)}, "rotated kept")
}
