package membership

import (
	"encoding/json"
	"os"
	"path/filepath"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
)

// InheritedFile is in the data directory of a successor. It has the settings of the machine that was replaced.
const InheritedFile = "inherited-settings.json"

// Inherited are settings that count as the machine's own.
type Inherited struct {
	Values []v1.NodeSetting `json:"values,omitempty"`
	Locked []v1.SettingName `json:"locked,omitempty"`
}

// ReadInherited returns none for a machine that has replaced no other.
func ReadInherited(dataDir string) (all Inherited, _ error) {
	text, err := os.ReadFile(filepath.Join(dataDir, InheritedFile))
	if err != nil {
		return all, osfile.IgnoreMissing(err)
	}
	err = json.Unmarshal(text, &all)
	return all, err
}
