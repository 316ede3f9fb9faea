package sites

import (
	"bytes"
	"encoding/binary"
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf16"

	"warren.io/warren/runtime/manifest/textfile"
)

func parseText(t *testing.T, text string) (fleetList, error) {
	t.Helper()
	data, err := textfile.Decode([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return parseList(data, candidate{labels: map[string]string{"wave": "stable"}})
}

func mustParse(t *testing.T, text string) fleetList {
	t.Helper()
	l, err := parseText(t, text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return l
}

func TestListsOfSpreadsheets(t *testing.T) {
	const want = "A1 north map[wave:pilot] map[KEY:a,b;c]; B2 north workermap[wave:stable] map[]"
	for _, text := range []string{
		"serial,site,role,label.wave,KEY\nA1,north,,pilot,\"a,b;c\"\nB2,north,worker,,\n",
		"\ufeffSerial;Site;Role;label.wave;KEY\r\nA1;north;;pilot;\"a,b;c\"\r\n;;;;\r\n B2 ; north;worker;;",
		"serial,site,role,label.wave,KEY,Street name,\nA1,north,,pilot,\"a,b;c\",High Street,\nB2,north,worker,,,,\n",
		"sep=;\nserial;site;role;label.wave;KEY\nA1;north;;pilot;\"a,b;c\"\nB2;north;worker;;\n",
		"serial\tsite\trole\tlabel.wave\tKEY\nA1\tnorth\t\tpilot\ta,b;c\n\nB2\tnorth\tworker\t\t\n",
		"Our 12\" tills; by site,,\nSite,all\n\nSerial,Site,Role,Label.wave,KEY\nA1,north,,pilot,\"a,b;c\"\n  \nB2,north,Worker\n",
		"serial,site,role,label.wave,KEY\nA1,north,,pilot,\"a,b;c\"\nSerial,Site,Role,Label.wave,KEY\nB2,north,worker\n2 boxes\n",
	} {
		var got []string
		for _, r := range mustParse(t, text).rows {
			got = append(got, fmt.Sprint(r.box, " ", r.site, " ", r.role, r.labels, r.values))
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%q:\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestMistakesInLists(t *testing.T) {
	for text, want := range map[string]string{
		"":                          "^1: no line names the columns",
		"A1,north,sesame\n":         "^1: no line names the columns",
		"Shops\nserial,site,Site\n": "^2: column 3 has the same name",
		"serial,site,KEY\nA1,north,sesame,more\n":           "^2: has 4 cells, but there are 3 columns",
		"serial,site,KEY\nA1,north,\"sesame\nB2,a\n":        "^2: extraneous or missing \"",
		"serial,site\nA1,north\nB2,north\n":                 "^3: line 2 has the first box of north",
		"serial,site,A,B\nA1,north,sesame,more,\n":          "^2: has 5 cells, but there are 4 columns",
		"serial,site,KEY\nA1,,sesame\n":                     "^2: skipping a line without a site",
		"site;KEY\nnorth;1,2E+11\n":                         "KEY has a number that a spreadsheet has rewritten in line 2",
		"site;KEY\nnorth;#NAME?\n":                          "KEY has a spreadsheet's error in line 2",
		"site;IP;KEY\nnorth;192.168.100.200;120\u00a0000\n": "KEY has a number",
		"site,Key\nnorth,sesame\n":                          `^1: ignoring the column "Key"`,
	} {
		l, err := parseText(t, text)
		got := strings.Join(append(l.warnings, fmt.Sprint(err)), "\n")
		for _, r := range l.rows {
			got += fmt.Sprint("\n", r.refusal)
		}
		wantAll(t, got, want)
		if strings.Contains(got, "sesame") {
			t.Errorf("a value is quoted: %s", got)
		}
	}
}

func TestIsRewritten(t *testing.T) {
	for cell, want := range map[string]bool{
		"123456789012345678": true, "123456789012345000": true, "1.23457E+17": true, "1,23E+17": true, "1e+17": true,
		"'0123456789012345678": true, "123,456,789,012,345,000": true, "123456789012345678.0": true,
		"1.23456E+17": false, "1.23457E+16": false, "23456789012345678": false, "": false,
	} {
		if got := isRewritten("0123456789012345678", cell); got != want {
			t.Errorf("%q: %t, want %t", cell, got, want)
		}
	}
}

// saveAsSpreadsheet writes records in one of the forms of spreadsheets and editors.
func saveAsSpreadsheet(r *rand.Rand, records [][]string) string {
	var text bytes.Buffer
	w := csv.NewWriter(&text)
	w.Comma, w.UseCRLF = rune(",;\t"[r.IntN(3)]), r.IntN(2) == 0
	for range r.IntN(3) {
		_ = w.Write([]string{"Shops, by site; 2027", "", "Site"}[:1+r.IntN(3)])
	}
	for _, cells := range records {
		for cells[len(cells)-1] == "" && r.IntN(2) == 0 {
			cells = cells[:len(cells)-1]
		}
		_ = w.Write(cells)
		if r.IntN(3) == 0 {
			_ = w.Write([]string{"  ", "", "\u00a0"}[:1+r.IntN(3)])
		}
	}
	w.Flush()
	if r.IntN(3) > 0 {
		return strings.Repeat("\ufeff", r.IntN(2)) + text.String()
	}
	wide, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text.String())))
	return string(wide)
}

func TestRandomLists(t *testing.T) {
	pieces := []string{"a", "7", "ø", " ", ",", ";", "\t", "\"", "\n", "'", "#", "${A}", "site"}
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		value := func() (text string) {
			for range r.IntN(6) {
				text += pieces[r.IntN(len(pieces))]
			}
			return strings.TrimSpace(text)
		}
		records := [][]string{{"Site", "serial", "KEY", "PASSPHRASE"}}
		for i := range r.IntN(5) {
			records = append(records, []string{fmt.Sprint("shop-", i), value(), value(), value()})
		}
		text := saveAsSpreadsheet(r, records)
		got := [][]string{records[0]}
		for _, x := range mustParse(t, text).rows {
			got = append(got, []string{x.site, x.box, x.values["KEY"], x.values["PASSPHRASE"]})
		}
		if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", records) {
			t.Fatalf("seed %d: %q\n got %q\nwant %q", seed, text, got, records)
		}
		at := r.IntN(len(text))
		if _, err := parseList([]byte(text[:at]+value()+text[at+1:]), candidate{}); err != nil {
			wantAll(t, err.Error(), `\A[1-9]\d*: `)
		}
	}
}
