package datadisk

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestBackupDisk(t *testing.T) {
	etc, top := t.TempDir(), t.TempDir()
	defer func(was string) { mediaDir = was }(mediaDir)
	mediaDir = top + "/media/"
	err := errors.Join(os.MkdirAll(etc+"/systemd/system", 0o700), os.MkdirAll(mediaDir+"made", 0o700),
		os.WriteFile(etc+"/systemd/system/nas.mount", []byte("[Mount]\nWhere = "+top+"/nas/\n"), 0o600),
		os.WriteFile(etc+"/fstab", []byte("LABEL=X "+top+"/my\\040stick vfat noauto\n"), 0o600),
		os.Symlink("my stick/site", top+"/link"))
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{"my stick": "fstab", "link": "fstab", "nas/site": "nas.mount",
		"media/anna/STICK": "create that directory", "media/made": "", "nasty": ""} {
		err := checkBackupDisk(top+"/"+dir, etc)
		if errors.Is(err, ErrMissing) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", dir, err, want)
		}
	}
	if !LooksUnmounted(mediaDir+"made") || LooksUnmounted(top) {
		t.Error("only a directory for media should look unmounted")
	}
	if !SameDisk(etc, top) || SameDisk(top+"/no", top+"/no") {
		t.Error("only directories that exist should be on the same disk")
	}
}

func TestWholeDisk(t *testing.T) {
	sys := t.TempDir()
	err := errors.Join(os.MkdirAll(sys+"/sda/sda2/partition", 0o700), os.MkdirAll(sys+"/dm-0/slaves", 0o700),
		os.Symlink("../../sda/sda2", sys+"/dm-0/slaves/sda2"))
	if got := wholeDisk(sys + "/dm-0"); err != nil || got != sys+"/sda" {
		t.Errorf("an encrypted partition is on %s, %v; want sda", got, err)
	}
}
