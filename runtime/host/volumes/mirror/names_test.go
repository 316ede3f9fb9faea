package mirror

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReceiveStaysInItsDirectory(t *testing.T) {
	entry := func(name string, mode uint32, target string) []byte {
		b := text(nil, name)
		for _, n := range [9]int{int(mode), os.Getuid(), os.Getgid()} { // then device, size and times
			b = binary.AppendUvarint(b, uint64(n))
		}
		return append(text(b, target), 0)
	}
	type message struct {
		kind byte
		body []byte
	}
	newFile := (&fileBlocks{}).encode([]byte{0})
	for name, messages := range map[string][]message{
		"directory":   {{msgDirectory, text(nil, "..")}, {msgOther, entry("other", unix.S_IFIFO, "")}},
		"file":        {{msgFile, append(newFile, entry("../other", unix.S_IFREG, "")...)}},
		"pipe":        {{msgOther, entry("../other", unix.S_IFIFO, "")}},
		"link source": {{msgLink, text(text(nil, "a"), "../other")}},
		"link name":   {{msgOther, entry("a", unix.S_IFIFO, "")}, {msgLink, text(text(nil, "../other"), "a")}},
		"mode through a symlink": {
			{msgOther, entry("a", unix.S_IFLNK, "../other")},
			{msgDirectory, text(nil, "b")},
			{msgLeave, entry("a", unix.S_IFDIR|0o777, "")},
		},
	} {
		top := t.TempDir()
		other := filepath.Join(top, "other")
		var sent bytes.Buffer
		f := framesOver(&sent)
		err := errors.Join(os.WriteFile(other, nil, 0o600), f.put(msgDirectory, text(nil, "/source")))
		for _, m := range messages {
			err = errors.Join(err, f.put(m.kind, m.body))
		}
		if err := errors.Join(err, f.put(msgEnd), f.out.Flush()); err != nil {
			t.Fatal(err)
		}
		c := Copy{Dir: filepath.Join(top, "data"), Notes: filepath.Join(top, "notes")}
		_, err = c.Receive(t.Context(), struct {
			io.Reader
			io.Writer
		}{&sent, io.Discard}, Options{})
		if !errors.Is(err, errFrame) {
			t.Errorf("%s: error = %v, want an invalid message", name, err)
		}
		var st unix.Stat_t
		if err := unix.Lstat(other, &st); err != nil || st.Mode != unix.S_IFREG|0o600 || st.Nlink != 1 {
			t.Errorf("%s: the file beside the copy has mode %o and %d links (%v)", name, st.Mode, st.Nlink, err)
		}
	}
}
