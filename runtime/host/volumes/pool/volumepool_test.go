package pool

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func failsWith(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("error = %v, want %q", err, want)
	}
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]meta.Bytes{"": 0, "off": Off, "20Gi": 20 << 30, "1000000000": 953 << 20} {
		if got, err := ParseSize(text); got != want || err != nil {
			t.Errorf("ParseSize(%q) = %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"0", "-1", "20", "511Mi", "on", "50%"} {
		_, err := ParseSize(text)
		failsWith(t, err, "at least 512Mi")
	}
}
