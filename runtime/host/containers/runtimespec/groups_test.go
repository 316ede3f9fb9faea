package runtimespec

import (
	"errors"
	"os"
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestLookUpGroups(t *testing.T) {
	root := t.TempDir()
	if err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.WriteFile(root+"/etc/group", []byte("root:x:0:\naudio:x:29:pulse\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if ids, err := LookUpGroups(root, []v1.Group{"audio", "44"}); err != nil || !slices.Equal(ids, []uint32{29, 44}) {
		t.Errorf("%v, %v", ids, err)
	}
	if _, err := LookUpGroups(root, []v1.Group{"video"}); !errors.Is(err, errInvalid) {
		t.Errorf("a group that the image lacks: %v", err)
	}
}
