package mask

import "testing"

func TestGitURL(t *testing.T) {
	for address, want := range map[string]string{
		"https://git.example.org/a@b.git":               "https://git.example.org/a@b.git",
		"git@git.example.org:site.git":                  "git@git.example.org:site.git",
		"https://token@git.example.org/site.git":        "https://(hidden)@git.example.org/site.git",
		"project::HTTP://a@b@git.example.org/site?t=ok": "project::HTTP://(hidden)@git.example.org/site?(hidden)",
	} {
		if got := GitURL(address); got != want || GitURL(got) != want {
			t.Errorf("%s is shown as %s, want %s", address, got, want)
		}
	}
}

func TestLogURL(t *testing.T) {
	for address, want := range map[string]string{
		"syslog+tls://logs:6514":       "syslog+tls://logs:6514",
		"https://logs/v1/logs":         "https://logs/v1/logs",
		"https://logs/v1/logs?token=a": "https://logs/(hidden)",
		"https://logs:4318/otlp/token": "https://logs:4318/(hidden)",
	} {
		if got := LogURL(address); got != want || LogURL(got) != want {
			t.Errorf("%s is shown as %s, want %s", address, got, want)
		}
	}
}
