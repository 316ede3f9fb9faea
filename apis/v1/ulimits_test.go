package v1

import (
	"encoding/json"
	"testing"

	"warren.io/warren/apis/meta"
)

// TestUlimits reads them as people write them, in any of their forms, and says what is wrong.
func TestUlimits(t *testing.T) {
	for text, want := range map[string]string{
		`{"nofile": 65536}`:                     `{"nofile":65536}`,
		`{"nproc": {"soft": 1, "hard": 2}}`:     `{"nproc":{"soft":1,"hard":2}}`,
		`{"memlock": -1, "core": 0}`:            `{"core":0,"memlock":-1}`,
		`{"memlock": {"soft": -1, "hard": -1}}`: `{"memlock":-1}`,
		`{"nofile": "many"}`:                    "spec.ulimits.nofile: write a whole number, or {soft: number, hard: number}; -1 is unlimited",
		`{"nofile": 1.5}`:                       "spec.ulimits.nofile: write a whole number, or {soft: number, hard: number}; -1 is unlimited",
		`{"nofile": {"soft": 1}}`:               "spec.ulimits.nofile: write a whole number, or {soft: number, hard: number}; -1 is unlimited",
		`{"nofile": {"soft": 2, "hard": 1}}`:    "spec.ulimits.nofile: has a soft limit of 2 above the hard limit of 1",
		`{"nproc": {"soft": -1, "hard": 1}}`:    "spec.ulimits.nproc: has a soft limit of unlimited above the hard limit of 1",
		`{"nofiles": 1}`:                        `spec.ulimits.nofiles: "nofiles" is not allowed; did you mean "nofile"?`,
		`{"NOFILE": 1}`:                         `spec.ulimits.NOFILE: "NOFILE" is not allowed; did you mean "nofile"?`,
		`{"nproc": -2}`:                         "spec.ulimits.nproc: is negative; write a number from 0, or -1 for no limit",
		`{"nofile": -1}`:                        "spec.ulimits.nofile: cannot be unlimited; the kernel allows 1048576, unless fs.nr_open of the node is set differently",
	} {
		o, problems := Kinds.DecodeStrict([]byte(`{"apiVersion":"warren.io/v1","kind":"Service","metadata":{"name":"a"},"spec":{"image":"a","ulimits":` + text + `}}`))
		got := ""
		if err := problems.Err(); err != nil {
			got = err.Error()
		} else {
			data, _ := json.Marshal(o.(*Service).Spec.Ulimits)
			got = string(data)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestMemorySizes(t *testing.T) {
	var p meta.Problems
	s := TaskTemplate{Image: "a", ShmSize: 256, Mounts: []Mount{{Path: "/a", Tmpfs: &Tmpfs{Size: 64}}, {Path: "/b", Tmpfs: &Tmpfs{Size: MinTmpfs}}}}
	s.Default()
	s.Validate(&p, "spec")
	want := "spec.mounts[0].tmpfs.size: 64 bytes is too small; at least 4Ki are needed. Write the unit, like 64Mi; " +
		"spec.shmSize: 256 bytes is too small; at least 4Ki are needed. Write the unit, like 256Mi"
	if err := p.Err(); err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}
