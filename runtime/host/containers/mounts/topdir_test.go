package mounts

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestOwnerOfVolume(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change owners")
	}
	ofRoot, ofImage, ofUser := topDir{0, 0, 0o755}, topDir{472, 0, 0o775}, topDir{1000, 1000, 0o2750}
	none, user := host.Volume{}, host.Volume{Owner: "1000:1000", Mode: "2750"}
	open, task := host.Volume{Owner: "7:7", Mode: "1777"}, host.Volume{Owner: v1.OwnerTask}
	withData := func(dir string, v host.Volume, usr writer) error {
		return errors.Join(os.WriteFile(filepath.Join(dir, "data"), nil, 0o600), ownEmpty(dir, v, usr))
	}
	withoutCapabilities := func(dir string, v host.Volume, usr writer) error {
		return ownNew(dir, v, writerOf(&v1.TaskTemplate{Capabilities: v1.Capabilities{Drop: []string{v1.AllCapabilities}}}, usr.User))
	}
	for name, c := range map[string]struct {
		own       func(string, host.Volume, writer) error
		user      uint32
		volume    host.Volume
		has, want topDir
	}{
		"no owner":                       {ownNew, 1000, none, ofRoot, ofRoot},
		"the owner":                      {ownNew, 1000, user, ofRoot, ofUser},
		"the owner, not the image's":     {ownNew, 1000, user, ofImage, ofUser},
		"root":                           {ownNew, 0, user, ofRoot, ofUser},
		"root without capabilities":      {withoutCapabilities, 0, user, ofRoot, ofRoot},
		"the image's user":               {ownNew, 472, user, ofImage, ofImage},
		"root before the image's user":   {ownNew, 0, user, ofImage, ofImage},
		"everybody may write":            {ownNew, 472, open, ofImage, topDir{7, 7, 0o1777}},
		"from git":                       {ownNew, 1000, task, ofRoot, topDir{1000, 1000, 0o755}},
		"from git, for the image's user": {ownNew, 472, task, ofImage, ofImage},
		"empty, without an owner":        {ownEmpty, 1000, none, ofRoot, ofRoot},
		"empty and locked":               {ownEmpty, 1000, user, ofRoot, ofUser},
		"empty and writable":             {ownEmpty, 0, user, ofRoot, ofRoot},
		"empty, for another user":        {ownEmpty, 7, user, ofImage, ofImage},
		"empty, of another task":         {ownEmpty, 1000, task, ofImage, ofImage},
		"with data":                      {withData, 1000, user, ofRoot, ofRoot},
	} {
		dir := t.TempDir()
		if err := errors.Join(c.has.set(dir), c.own(dir, c.volume, writerOf(&v1.TaskTemplate{}, specs.User{UID: c.user, GID: c.user}))); err != nil {
			t.Fatal(name, err)
		}
		if got, err := statTopDir(dir); err != nil || got != c.want {
			t.Errorf("%s: got %v (%v), want %v", name, got, err, c.want)
		}
	}
}
