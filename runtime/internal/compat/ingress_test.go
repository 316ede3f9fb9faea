package compat

import (
	"fmt"
	"testing"
)

func TestUnmarkJSON(t *testing.T) {
	const format = `{"metadata":{"annotations":{"service":"steps:text"}},"spec":{"later":1,"rules":[` +
		`{"service":"%sweb"},{"service":"steps:lost"},` +
		`{"service":"%sweb","requestHeaders":{"set":{"service":"steps:web"}}}]}}`
	got := UnmarkJSON("Ingress", fmt.Appendf(nil, format, "above:", "steps:"))
	if want := fmt.Sprintf(format, "", ""); string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
