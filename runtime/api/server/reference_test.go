package server

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"warren.io/warren/apis/rpc"
)

// referencePage is the help topic that describes this API.
const referencePage = "../../../cmd/warrenctl/help/api.md"

// textOf returns the files that match a pattern, without tests.
func textOf(t *testing.T, pattern string) string {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			all.Write(text)
		}
	}
	return all.String()
}

// referenceRows returns the cells of the page's tables whose first column has a title, without backticks.
func referenceRows(t *testing.T, title string) (rows [][]string) {
	for _, table := range regexp.MustCompile(`(?m)^\| `+title+` \|.*\n.*\n((?:\|.*\n)+)`).FindAllStringSubmatch(textOf(t, referencePage), -1) {
		for line := range strings.Lines(strings.ReplaceAll(table[1], "`", "")) {
			cells := strings.Split(line, "|")
			for i := range cells {
				cells[i] = strings.TrimSpace(cells[i])
			}
			rows = append(rows, cells[1:len(cells)-1])
		}
	}
	return rows
}

// captures returns the first group of each match.
func captures(pattern, text string) (out []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		out = append(out, m[1])
	}
	return out
}

// expectListed compares the first column of tables with what the server has.
func expectListed(t *testing.T, rows [][]string, served []string) {
	t.Helper()
	var listed []string
	for _, row := range rows {
		listed = append(listed, strings.Split(row[0], ", ")...)
	}
	if len(served) == 0 {
		t.Error("found nothing in the server")
	}
	for _, name := range served {
		if !slices.Contains(listed, name) {
			t.Errorf("api.md lacks %s", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(served, name) {
			t.Errorf("api.md has %s, and the server does not", name)
		}
	}
}

func TestReferenceMethods(t *testing.T) {
	requests := map[string]string{} // the fields, by method
	for service, info := range serve(t, nil).grpc.GetServiceInfo() {
		short, own := strings.CutPrefix(service, "warren.v1.")
		if !own {
			continue // health and reflection
		}
		for _, m := range info.Methods {
			d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + m.Name))
			if err != nil {
				t.Fatal(err)
			}
			var names []string
			for i, fields := 0, d.(protoreflect.MethodDescriptor).Input().Fields(); i < fields.Len(); i++ {
				names = append(names, string(fields.Get(i).Name()))
			}
			requests[short+"."+m.Name] = strings.Join(names, ", ")
		}
	}
	rows := referenceRows(t, "Method")
	expectListed(t, rows, slices.Collect(maps.Keys(requests)))
	for _, row := range rows {
		if internal := len(row) == 3; !internal && row[2] != requests[row[0]] {
			t.Errorf("api.md gives %s the request %q, but it is %q", row[0], row[2], requests[row[0]])
		}
	}
}

// A ServeMux cannot list its patterns, and some routes come before it, so this reads the paths from the source.
func TestReferenceRoutes(t *testing.T) {
	serving := strings.Replace(textOf(t, "*.go"), textOf(t, "openapi.go"), "", 1) // that one describes routes, from pieces
	serving = strings.Replace(serving, textOf(t, "metrics_targets.go"), "", 1)    // likewise
	paths := append(captures(`"(/[a-z][\w/{}.]*)"`, serving), rpc.FetchPath, rpc.PushPath)
	paths = slices.DeleteFunc(paths, func(p string) bool { return p == "/v2" }) // the same as /v2/
	paths[slices.Index(paths, "/hooks/git/")] += "{name}"
	for _, first := range captures(`"(\w+)"`, captures(`(?s)func IsPeerRequest.*?\[\]string\{(.*?)\}`, textOf(t, "../../store/etcd/*.go"))[0]) {
		paths = append(paths, "/"+first)
	}
	expectListed(t, referenceRows(t, "Route"), paths)
	expectListed(t, referenceRows(t, "Parameter"), captures(`(?:Get\(|parseSwitch\([\w.()]+, )"([a-z]\w*)"\)`,
		textOf(t, "*http*.go")+textOf(t, "logs.go")+textOf(t, "plans.go")+textOf(t, "stream.go")))
}

func TestReferenceErrors(t *testing.T) {
	rows := referenceRows(t, "Reason")
	expectListed(t, rows, captures(`\{[\w.]+, "(\w+)", codes\.`, textOf(t, "../../../apis/rpc/errors.go")))
	for _, row := range rows {
		sent, err := status.New(codes.Internal, "text").WithDetails(&rpc.ErrorDetail{Text: "text", Reasons: row[:1]})
		if err != nil {
			t.Fatal(err)
		}
		err, _ = rpc.FromStatus(sent.Err())
		answer := httptest.NewRecorder()
		writeError(answer, err)
		if got := []string{row[0], status.Code(rpc.ToStatus(err)).String(), fmt.Sprint(answer.Code)}; !slices.Equal(got, row[:3]) {
			t.Errorf("api.md has %v, but the server answers %v", row[:3], got)
		}
	}
}
