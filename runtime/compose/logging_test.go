package compose_test

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

func TestLogging(t *testing.T) {
	for keys, c := range map[string]struct {
		want    v1.Logging
		warning string
	}{
		"driver: json-file":                      {},
		"driver: none":                           {want: v1.Logging{Disabled: true}},
		"driver: local":                          {want: v1.Logging{MaxSize: 20 << 20, MaxFiles: 5}},
		"options: {max-size: 10m}":               {want: v1.Logging{MaxSize: 10e6, MaxFiles: 1}},
		"options: {max-size: 200k, max-file: 9}": {want: v1.Logging{MaxSize: 200e3, MaxFiles: 9}},
		"options: {mode: blocking}":              {want: v1.Logging{MaxRate: 10 << 30}},
		"options: {mode: non-blocking}":          {warning: "a disk that hangs"},
		"options: {max-file: '3'}":               {warning: "needs max-size"},
		"options: {max-size: large}":             {warning: "like 10m"},
		"options: {max-size: '10'}":              {warning: "out of range"},
		"options: {tag: a}":                      {warning: "options.tag"},
		"driver: journald":                       {warning: "LogTarget"},
	} {
		text := fmt.Appendf(nil, "name: shop\nservices: {till: {image: a, logging: {%s}}}", keys)
		p, err := compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: text}}, compose.Options{})
		if err != nil {
			t.Fatalf("%s: %v", keys, err)
		}
		if got := p.Objects[0].(*v1.Service).Spec.Logging; got != c.want {
			t.Errorf("%s gives %+v, want %+v", keys, got, c.want)
		}
		got := fmt.Sprint(p.Warnings)
		if !strings.Contains(got, c.warning) || c.warning == "" && strings.Contains(got, "logging") {
			t.Errorf("%s warns of %s, want %q", keys, got, c.warning)
		}
	}
}
