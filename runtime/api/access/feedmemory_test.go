package access

import (
	"runtime"
	"testing"
	"weak"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestFeedKeepsNoOutdatedObject(t *testing.T) {
	f := &feed{objects: map[meta.Key]*record{}}
	set := func(ready int) weak.Pointer[v1.Service] {
		s := meta.New[v1.Service]("web")
		s.Status.Ready = ready // workers do not see this
		f.set(s.Key(), s)
		return weak.Make(s)
	}
	outdated := set(1)
	set(2)
	runtime.GC()
	if outdated.Value() != nil {
		t.Error("the previous version of a service was not freed")
	}
	runtime.KeepAlive(f)
}
