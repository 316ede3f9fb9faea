// Package mask hides from technicians the values into which users write passwords, and from viewers the tokens in
// addresses and former values. The API masks what it answers, and diff the files that it compares with those answers.
package mask

import (
	"encoding/json"
	"reflect"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const hiddenValue = "(hidden)"

// For returns an object, which may be nil, as a role sees it. An operator can get at any Secret, so nothing is hidden
// from that role.
func For(role v1.Role, o meta.Object) meta.Object {
	switch role.Unlimited() {
	case v1.RoleTechnician:
		return Object(o)
	case v1.RoleViewer:
		return Addresses(formerValues(o))
	default:
		return o
	}
}

// Object returns a copy of an object, which may be nil, without the values into which users write passwords.
func Object(o meta.Object) meta.Object {
	if o == nil {
		return nil
	}
	out := Addresses(o).Clone()
	maskAll(reflect.ValueOf(out.SpecOf()))
	maskMessages(reflect.ValueOf(out.StatusOf()))
	if r, ok := out.(*v1.CustomResource); ok {
		// A controller may pass any value of the spec to a service, and repeat it in the status.
		// Numbers in the status are taken for measurements.
		r.Spec.JSONObject, r.Status.JSONObject = maskJSON(r.Spec.JSONObject, true), maskJSON(r.Status.JSONObject, false)
	}
	if e, ok := out.(*v1.Event); ok {
		e.Status.Message = Change(e.Status.Message)
	}
	if g, ok := out.(*v1.GitSource); ok {
		g.Status.Changes = nil // an administrator's last diff, with all its values
	}
	if j, ok := o.(*v1.Job); ok && j.Status.FailedRun == v1.JobRun(j) {
		// Clients compare this hash with the template, and would take the job for one that is retried.
		failed := out.(*v1.Job)
		failed.Status.FailedRun = v1.JobRun(failed)
	}
	return out
}

// maskAll goes by type, so that it finds a template or a check wherever a kind has one.
func maskAll(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		maskAll(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			maskAll(v.Index(i))
		}
	case reflect.Struct:
		if !v.CanSet() {
			return
		}
		maskFields(v)
		for i := range v.NumField() {
			maskAll(v.Field(i))
		}
	default:
	}
}

func maskFields(v reflect.Value) {
	switch x := v.Addr().Interface().(type) {
	case *v1.EnvVar:
		hide(&x.Value)
	case *v1.TaskTemplate:
		hideWords(x.Command, x.Args)
	case *v1.Container:
		hideWords(x.Command, x.Args)
	case *v1.ExecCheck:
		hideWords(x.Command)
	case *v1.HTTPCheck:
		x.Headers = nil
	case *v1.IngressHeaders:
		for name := range x.Set {
			x.Set[name] = hiddenValue
		}
	case *v1.TrialSpec:
		x.Objects = nil // whole services and Configs
	case *v1.RevisionSpec:
		x.Cause = Change(x.Cause)
	case *v1.ConfigSpec:
		for name := range x.Data {
			x.Data[name] = hiddenValue
		}
		for name := range x.BinaryData {
			x.BinaryData[name] = v1.Blob(hiddenValue)
		}
	}
}

// maskJSON hides all strings, and numbers if asked to. The names of fields, true and false remain.
func maskJSON(j v1.JSONObject, numbers bool) (out v1.JSONObject) {
	if text, err := json.Marshal(maskValue(j.Map(), numbers)); err != nil || out.UnmarshalJSON(text) != nil {
		return v1.JSONObject{}
	}
	return out
}

func maskValue(value any, numbers bool) any {
	switch x := value.(type) {
	case map[string]any:
		for name := range x {
			x[name] = maskValue(x[name], numbers)
		}
	case []any:
		for i := range x {
			x[i] = maskValue(x[i], numbers)
		}
	case string:
		hide(&x)
		return x
	case json.Number:
		if numbers {
			return hiddenValue
		}
	}
	return value
}

// maskMessages applies Rejected to the texts of a status, where sources say why they have refused a revision.
func maskMessages(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		maskMessages(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			maskMessages(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			maskMessages(v.Field(i))
		}
	case reflect.String:
		if v.CanSet() {
			v.SetString(Rejected(v.String()))
		}
	default:
	}
}

func hide(value *string) {
	if *value != "" {
		*value = hiddenValue
	}
}

func hideWords(lists ...[]string) {
	for _, words := range lists {
		for i := range words {
			hide(&words[i])
		}
	}
}

// quotedChange matches the description of a change, from the first hidden field whose values it quotes to its end.
var quotedChange = meta.Pattern(`(?s)(\bspec\S*\.(?:env|command|args|headers|\w+Headers|url)\b\S*) (?:set to |.* -> ).*`)

// Change hides the values that the description of a change quotes.
func Change(text string) string {
	return Rejected(quotedChange().ReplaceAllString(text, "$1 "+hiddenValue))
}

// quotedMistake matches what the schema of a declared kind says about a value, if that quotes the value.
var quotedMistake = meta.Pattern(`(\bspec[.\[][^:\n]*: )(?:'|is [-+.e\d]+; it must be |` + storedMistake + `).*`)

// Rejected hides the values that a schema has refused.
func Rejected(text string) string {
	if !strings.Contains(text, "spec") { // which is far cheaper
		return text
	}
	return quotedMistake().ReplaceAllString(text, "${1}"+hiddenValue+" does not fit the schema")
}
