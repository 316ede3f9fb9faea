package edit

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestReadEnv(t *testing.T) {
	in16 := binary.LittleEndian.AppendUint16(nil, 0xfeff)
	for _, c := range utf16.Encode([]rune("A=é\r\n")) {
		in16 = binary.LittleEndian.AppendUint16(in16, c)
	}
	for text, want := range map[string]string{
		"A=1\nB=x y\n":                        `{A 1}{B x y}`,
		"\ufeffA=1\r\nB=2\r\n":                `{A 1}{B 2}`,
		string(in16):                          `{A é}`,
		"# a\n\n  # b\nexport A=1\nB = 2 \n":  `{A 1}{B 2}`,
		"A=1 # one\nB=a#b\nC=#\nD=\n":         `{A 1}{B a#b}{C }{D }`,
		`A="x # \"y\" \$B\n" # z`:             "{A x # \"y\" $B\n}",
		`A='x\n "y" $B'`:                      `{A x\n "y" $B}`,
		"K=\"-----BEGIN\nab\n-----END\"\nB=1": "{K -----BEGIN\nab\n-----END}{B 1}",
		"URL=postgres://u:p@h/db?a=b&c=d":     `{URL postgres://u:p@h/db?a=b&c=d}`,
		"A=it's\nB=a\"b":                      `{A it's}{B a"b}`,
		"EXPORTED=1":                          `{EXPORTED 1}`,
		"A=1\nhunter2\n":                      "line 2 has no '='; use NAME=value",
		"A=\"1\n2\"\n=hunter2":                "line 3 has no name before the '='; use NAME=value",
		"\nA=\"hunter2\nB=1":                  "line 2 has an unclosed quote",
		"A='hunter2' hunter2":                 `line 1 continues after the closing quote; write \" for a quote in the value`,
		"A=1\nB=caf\xe9":                      "line 2 is not UTF-8, as in a code page of Windows; save the file as UTF-8",
		"":                                    "",
	} {
		all, err := parseEnvFile([]byte(text))
		got := ""
		for _, v := range all {
			got += fmt.Sprintf("{%s %s}", v.name, v.value)
		}
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q:\n got %q\nwant %q", text, got, want)
		}
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the error quotes a value: %v", err)
		}
	}
}
