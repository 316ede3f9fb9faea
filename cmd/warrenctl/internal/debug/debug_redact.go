package debug

import (
	"reflect"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/mask"
)

// redacted replaces possible secrets.
const redacted = "REDACTED"

// secretNamePattern matches names that contain a word typical of secrets.
const secretNamePattern = `[a-z0-9_.-]*(?:passw(?:or)?d|passphrase|secret|token|credential|authorization|api[-_]?key|access[-_]?key|private[-_]?key)[a-z0-9_.-]*`

var (
	// pemBlock matches keys in PEM, urlUser credentials in a URL, bearer those in an HTTP header.
	pemBlock = meta.Pattern(`-----BEGIN [A-Z ]+-----[\s\S]*?(?:-----END [A-Z ]+-----|$)`)
	urlUser  = meta.Pattern(`([a-z][a-z0-9+.-]*://)[^/\s@"']+@`)
	bearer   = meta.Pattern(`(?i)\b(bearer|basic)\s+[a-z0-9+/=._~-]{8,}`)
	// equalsValue matches name=value. colonValue matches name: value, which is a secret only in arguments; in other texts the
	// colon has another meaning.
	equalsValue = meta.Pattern(`(?i)(` + secretNamePattern + `=)("[^"]*"|'[^']*'|[^\s"'&;]+)`)
	colonValue  = meta.Pattern(`(?i)(` + secretNamePattern + `["']?\s*:\s*)("[^"]*"|'[^']*'|[^\s"'&;]+)`)
	// changedValue and changedArguments match changes in events: metadata.annotations.token set to x, spec.args [x y] -> [z].
	// Arguments may contain commas, so everything after them is removed.
	changedValue     = meta.Pattern(`(?im)(` + secretNamePattern + `["')\]]*\s+)(?:set to .+?|\S.*? -> .+?)(, |$)`)
	changedArguments = meta.Pattern(`(?m)(spec\.(?:jobTemplate\.)?(?:args|command)\S*\s+)(?:set to |.* -> ).*$`)
	// These match an argument that contains a secret, or whose value is the next argument.
	flagWithValue    = meta.Pattern(`(?is)^(--?` + secretNamePattern + `[=:]).*$`)
	flagWithoutValue = meta.Pattern(`(?i)^--?` + secretNamePattern + `$`)
	secretName       = meta.Pattern(`(?i)^` + secretNamePattern + `$`)
)

// scrub removes possible secrets from a text.
func scrub(text string) string {
	text = pemBlock().ReplaceAllString(text, redacted)
	text = urlUser().ReplaceAllString(text, "${1}"+redacted+"@")
	text = bearer().ReplaceAllString(text, "${1} "+redacted)
	text = changedArguments().ReplaceAllString(text, "${1}"+redacted)
	text = changedValue().ReplaceAllString(text, "${1}"+redacted+"${2}")
	return equalsValue().ReplaceAllString(text, "${1}"+redacted)
}

// scrubText applies scrub to reports of a node.
func scrubText(text []byte) []byte { return []byte(scrub(string(text))) }

// scrubValue applies scrub to user input, such as an argument or annotation.
func scrubValue(text string) string {
	text = flagWithValue().ReplaceAllString(text, "${1}"+redacted)
	return colonValue().ReplaceAllString(scrub(text), "${1}"+redacted)
}

// scrubList applies scrubValue to arguments. A flag may announce a secret in the next one.
func scrubList(list []string) {
	for i := range list {
		if i > 0 && flagWithoutValue().MatchString(list[i-1]) {
			list[i] = redacted
		} else {
			list[i] = scrubValue(list[i])
		}
	}
}

// redact returns a copy of an object without possible secrets and, unless withEnv is set, without the values of environment
// variables.
func redact(o meta.Object, withEnv bool) meta.Object {
	o = mask.Addresses(o).Clone()
	redactValue(reflect.ValueOf(o), withEnv)
	return o
}

// redactValue redacts everything in a copied object.
func redactValue(v reflect.Value, withEnv bool) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			redactValue(v.Elem(), withEnv)
		}
	case reflect.Struct:
		redactStruct(v, withEnv)
	case reflect.Slice:
		if list, ok := v.Interface().([]string); ok {
			scrubList(list)
			return
		}
		for i := range v.Len() {
			redactValue(v.Index(i), withEnv)
		}
	case reflect.Map:
		redactMap(v)
	case reflect.String:
		if v.CanSet() {
			v.SetString(scrub(v.String()))
		}
	}
}

func redactStruct(v reflect.Value, withEnv bool) {
	switch x := v.Addr().Interface().(type) {
	case *time.Time:
		return
	case *v1.EnvVar:
		if !withEnv && x.Value != "" {
			x.Value = redacted
		}
		return
	case *v1.CustomResource: // any of its own fields may be a secret
		x.Spec, x.Status.JSONObject = v1.CustomResourceSpec{}, v1.JSONObject{}
	case *v1.Revision: // the labels of its service, quoted so that secrets cannot be recognized
		x.Metadata.Annotate(v1.AnnotationSettings, "")
	case *v1.TrialSpec: // whole objects, compressed
		x.Objects = nil
	case *v1.GitSourceStatus: // the last diff, which quotes Configs and environment variables
		x.Changes = nil
	case *v1.ConfigSpec: // whole files, in which secrets cannot be recognized
		for name := range x.Data {
			x.Data[name] = redacted
		}
		for name := range x.BinaryData {
			x.BinaryData[name] = []byte(redacted)
		}
		return
	}
	for i := range v.NumField() {
		if v.Type().Field(i).IsExported() {
			redactValue(v.Field(i), withEnv)
		}
	}
}

func redactMap(v reflect.Value) {
	m, ok := v.Interface().(map[string]string)
	if !ok {
		return
	}
	for k, value := range m {
		if secretName().MatchString(k) {
			m[k] = redacted
		} else {
			m[k] = scrubValue(value)
		}
	}
}
