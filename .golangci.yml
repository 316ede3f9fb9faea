# Linters for the rules of the source that go vet and hack/arch do not check. `make lint` runs them.
version: "2"

run:
  build-tags: [e2e, grpcnotrace, no_rdt, urfave_cli_no_docs] # those of hack/env, for its build cache

linters:
  default: none
  enable: [depguard, errcheck, errorlint, forbidigo, govet, ineffassign, staticcheck, unused]
  settings:
    depguard:
      rules:
        controllers:
          files: ["**/controllers/**/*.go", "!$test"]
          deny:
            - {pkg: "net$", desc: "controllers work on resources only"}
            - {pkg: "net/http", desc: "controllers work on resources only"}
            - {pkg: "os", desc: "controllers work on resources only; runtime/host has the machine"}
            - {pkg: "math/rand", desc: "a controller is a function of its snapshot"}
            - {pkg: "crypto/rand", desc: "a controller is a function of its snapshot"}
    errcheck:
      exclude-functions: ["fmt.Fprint", "fmt.Fprintf", "fmt.Fprintln", "os.RemoveAll", "(io.Closer).Close", "(*os.File).Close", "(net.Conn).Close", "(*os.Process).Release"]
    errorlint:
      errorf: false # %v hides a cause from errors.Is on purpose
    forbidigo:
      forbid:
        - {pattern: '^time\.Sleep$', msg: "wait for a condition, with a deadline"}
        - {pattern: '^context\.TODO$', msg: "take the caller's context"}
        - {pattern: '^(log\.Fatal.*|os\.Exit)$', msg: "return an error; only main ends the process"}
    staticcheck:
      checks: [all, "-ST1000", "-ST1005", "-ST1016", "-QF*"] # hack/arch checks package comments; an error may begin with the name of a kind
  exclusions:
    generated: lax
    presets: [std-error-handling] # Close, Flush, Remove and the like
    rules:
      - {path: '_test\.go$', linters: [errcheck, errorlint]}
      - {path: '^(hack|e2e)/|main\.go$|_test\.go$', linters: [forbidigo]} # tests poll conditions
      - {text: 'SA1019: .*/compress/s2\.', linters: [staticcheck]} # released backups and peers use S2

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable: [gofmt]
