package tasklog

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"
)

func TestStalledDiskDoesNotBlockTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, thawed := t.TempDir(), make(chan struct{})
		l := New(dir, 0, 0)
		defer l.Close()
		l.write = func(f *os.File, data []byte) (int, error) {
			<-thawed
			return f.Write(data)
		}
		r, task := io.Pipe()
		go l.Copy("stdout", r)
		for _, text := range []string{"late\n", "lost\nlost\n", "lost\n"} {
			io.WriteString(task, text)
		}
		synctest.Wait()
		close(thawed)
		synctest.Wait()
		io.WriteString(task, "after\n")
		task.Close()
		synctest.Wait()
		got, _ := os.ReadFile(filepath.Join(dir, current))
		want := regexp.MustCompile(`^.* late\n.* 3 lines of output were dropped: the disk does not respond\n.* after\n$`)
		if !want.Match(got) {
			t.Errorf("log = %q, want %s", got, want)
		}
	})
}
