package osfile

import "testing"

func TestNames(t *testing.T) {
	all := WindowsNames{}
	for _, name := range []string{"Makefile", "Makefile", "sub", "sub/makefile", ".env", "auxiliary", "com10", "a b.txt", "größe"} {
		if err := all.Add(name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"makefile", "SUB", "12:00.log", `a\b`, "why?", "a*", `"a"`, "a\n", "a.", "a ", "aux", "sub/NUL.txt", "com1"} {
		if all.Add(name) == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}
