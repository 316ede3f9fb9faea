package compose

import (
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
)

func TestEnvFileInACodePage(t *testing.T) {
	parse := func(text string) error {
		return parseEnv(nil, []byte(text), "db.env", "", types.Mapping{}, func(string) (string, bool) { return "", false })
	}
	if err := parse("# f\xfcr die Kasse\nPASSWORD=secret\n"); err != nil {
		t.Errorf("in a comment: %v", err)
	}
	const want = "env file db.env: the value of PASSWORD is not UTF-8"
	if err := parse("PASSWORD=p\xe455\n"); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("in a value: got %v, want %q", err, want)
	}
}
