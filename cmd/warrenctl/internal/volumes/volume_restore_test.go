package volumes

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/volumebackup"
)

func TestNewestBackupAndRivals(t *testing.T) {
	file := func(path, cluster string, uid int64, hour time.Duration, ancestors ...string) volumebackup.Candidate {
		about := volumebackup.About{Cluster: cluster, Volume: "db", UID: uid, Created: ctltest.Noon.Add(hour * time.Hour),
			Ancestors: strings.Join(ancestors, " ")}
		return volumebackup.Candidate{Path: path, Reader: &volumebackup.Reader{About: about}}
	}
	older, good, empty := file("older", "a", 7, 1), file("good", "a", 7, 2), file("empty", "b", 7, 3)
	for name, c := range map[string]struct {
		files []volumebackup.Candidate
		want  []string
	}{
		"one volume":     {[]volumebackup.Candidate{older, good}, []string{"good"}},
		"rebuilt":        {[]volumebackup.Candidate{older, empty, good}, []string{"empty", "good"}},
		"then restored":  {[]volumebackup.Candidate{older, empty, good, file("new", "b", 7, 4, "a/db-7")}, []string{"new"}},
		"started anew":   {[]volumebackup.Candidate{good, file("new", "a", 9, 4)}, []string{"new", "good"}},
		"kept and moved": {[]volumebackup.Candidate{good, file("kept", "a", 9, 4, "a/db-7"), file("moved", "a", 9, 5)}, []string{"moved"}},
	} {
		b := volumebackup.Newest(c.files, ctltest.Noon)
		if got := ctl.Collect(append([]volumebackup.Candidate{b}, b.Rivals...), func(f volumebackup.Candidate) string { return f.Path }); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestExportIsCompressedAsNamed(t *testing.T) {
	for file, want := range map[string]string{"x.tar": "tar", "x.tar.gz": "\x1f\x8b", "x.tgz": "\x1f\x8b", "x.tar.zst": "\x28\xb5\x2f\xfd"} {
		var out bytes.Buffer
		err := compressAs(file, &out, func(w io.Writer) error { _, err := io.WriteString(w, "tar"); return err })
		if err != nil || !bytes.HasPrefix(out.Bytes(), []byte(want)) {
			t.Errorf("%s: %q, %v", file, out.Bytes(), err)
		}
	}
}
