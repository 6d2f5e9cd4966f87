package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The godebug settings of go.mod weaken TLS in the whole binary, for the health checks. These tests
// make every other user of TLS restore Go's limits; see internal/util/stricttls.

// weakTLSPackage has the health checks.
const weakTLSPackage = "checks/probe"

func TestEveryGodebugSettingIsAccountedFor(t *testing.T) {
	t.Chdir(root)
	accounted := []string{
		"rsa1024min", "tlsmaxrsasize", // stricttls.CheckPeerKeySizes
		"tlssha1",            // TLS 1.3, or stricttls.RefuseSHA1
		"tlsdemote256ecc",    // it only reorders key exchanges that Go accepts anyway
		"x509negativeserial", // a serial number has no bearing on a signature's strength
	}
	text, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, setting := range regexp.MustCompile(`(?m)^(?:godebug)?\s+(\w+)=`).FindAllStringSubmatch(string(text), -1) {
		if !slices.Contains(accounted, setting[1]) {
			t.Errorf("go.mod sets %s for the whole binary; undo it in internal/util/stricttls and weakTLS, then list it here", setting[1])
		}
	}
}

func TestOnlyHealthChecksAcceptWeakTLS(t *testing.T) {
	t.Chdir(root)
	const format = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.ImportPath}}/{{.}}{{"\n"}}{{end}}{{end}}`
	out, err := exec.Command("go", "list", "-deps", "-f", format, "./cmd/keepmesh").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	files := token.NewFileSet()
	inHealthChecks := 0
	for path := range strings.FieldsSeq(strings.ReplaceAll(string(out), module, "")) {
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		weakTLS(file, func(at ast.Node, problem string) {
			switch dir := filepath.Dir(path); {
			case dir == weakTLSPackage:
				inHealthChecks++
			case !within(dir, "lab"): // it fetches only from its own servers, by plain HTTP
				t.Errorf("%s: %s", files.Position(at.Pos()), problem)
			}
		})
	}
	if inHealthChecks == 0 {
		t.Errorf("found no weak TLS in %s: this test is broken, or go.mod no longer needs its godebug settings", weakTLSPackage)
	}
}

func TestWeakTLSIsFound(t *testing.T) {
	const sizes = "VerifyPeerCertificate: stricttls.CheckPeerKeySizes"
	const strict = "&tls.Config{MinVersion: tls.VersionTLS13, " + sizes + "}"
	for code, isWeak := range map[string]bool{
		"tls.Client(c, " + strict + ")":                                   false,
		"tls.Client(stricttls.RefuseSHA1(c), &tls.Config{" + sizes + "})": false,
		"&http.Client{Transport: &http.Transport{DialContext: d}}":        false,
		"tls.Client(c, &tls.Config{" + sizes + "})":                       true,
		"tls.Server(c, &tls.Config{MinVersion: tls.VersionTLS13})":        true,
		"tls.NewListener(l, &tls.Config{" + sizes + "})":                  true,
		"tls.Client(c, nil)":       true,
		"tls.Dial(n, a, nil)":      true,
		"new(tls.Config)":          true,
		"http.Get(u)":              true,
		"http.DefaultClient.Do(r)": true,
		"&http.Client{}":           true,
		"&http.Transport{}":        true,
		"mailer.StartTLS(nil)":     true,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; var _ = "+code, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		found := false
		weakTLS(file, func(ast.Node, string) { found = true })
		if found != isWeak {
			t.Errorf("%s: weak is %v, want %v", code, found, isWeak)
		}
	}
}

// implicitTLS are the functions and variables that bring their own connection or tls.Config.
var implicitTLS = regexp.MustCompile(`^(tls\.(Dial|DialWithDialer|Dialer|Listen)|http\.(Get|Head|Post|PostForm|DefaultClient|DefaultTransport)|` +
	`smtp\.SendMail|.*\.(StartTLS|ServeTLS|ListenAndServeTLS|TLSClientConfig))$`)

// weakTLS reports the uses of TLS in a file that may accept SHA-1 or an RSA key of a refused size.
// It reads only the syntax, so a tls.Config must be one literal that shows its limits.
func weakTLS(file *ast.File, report func(at ast.Node, problem string)) {
	var configs []map[string]string
	var handshakes []*ast.CallExpr
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec:
			if path, _ := strconv.Unquote(n.Path.Value); n.Name != nil && (path == "crypto/tls" || path == "net/http") {
				report(n, "import "+path+" under its own name, so that this test finds its uses")
			}
		case *ast.SelectorExpr:
			name := types.ExprString(n)
			if implicitTLS.MatchString(name) {
				report(n, name+" accepts SHA-1 and weak RSA keys; use tls.Client or tls.Server with package stricttls")
			}
		case *ast.CallExpr:
			if slices.Contains([]string{"tls.Client", "tls.Server", "tls.NewListener"}, types.ExprString(n.Fun)) {
				handshakes = append(handshakes, n)
			}
			if types.ExprString(n.Fun) == "new" {
				checkZeroValue(n.Args[0], report)
			}
		case *ast.ValueSpec:
			checkZeroValue(n.Type, report)
		case *ast.CompositeLit:
			fields := literalFields(n)
			checkLiteral(n, fields, report)
			if types.ExprString(n.Type) == "tls.Config" {
				configs = append(configs, fields)
			}
		}
		return true
	})
	needsTLS13 := len(configs) > 0 && !slices.ContainsFunc(configs, func(c map[string]string) bool { return c["MinVersion"] != "tls.VersionTLS13" })
	for _, call := range handshakes {
		isFiltered := strings.HasPrefix(types.ExprString(call.Args[0]), "stricttls.")
		if !needsTLS13 && !isFiltered {
			report(call, "this handshake accepts SHA-1; wrap its connection with stricttls, or set MinVersion to tls.VersionTLS13 in this file")
		}
		if types.ExprString(call.Args[1]) == "nil" {
			report(call, "a nil tls.Config accepts weak RSA keys")
		}
	}
}

func checkZeroValue(typ ast.Expr, report func(ast.Node, string)) {
	if name := types.ExprString(typ); name == "tls.Config" || name == "http.Client" || name == "http.Transport" {
		report(typ, "a zero "+name+" accepts SHA-1 and weak RSA keys; write a literal")
	}
}

func checkLiteral(literal *ast.CompositeLit, fields map[string]string, report func(ast.Node, string)) {
	switch types.ExprString(literal.Type) {
	case "tls.Config":
		onlyDelegates := len(fields) == 1 && fields["GetConfigForClient"] != ""
		if !onlyDelegates && fields["VerifyPeerCertificate"] != "stricttls.CheckPeerKeySizes" {
			report(literal, "this tls.Config accepts weak RSA keys; set VerifyPeerCertificate to stricttls.CheckPeerKeySizes")
		}
	case "http.Client":
		if fields["Transport"] == "" {
			report(literal, "the default transport accepts SHA-1 and weak RSA keys; give this http.Client a Transport")
		}
	case "http.Transport":
		// The product's transports carry http:// URLs over a socket or stream that they dial themselves.
		if fields["DialContext"] == "" || fields["TLSClientConfig"] != "" {
			report(literal, "an http.Transport accepts SHA-1 for https:// URLs; make the connection in DialContext")
		}
	}
}

// literalFields returns the source text of each named field of a literal.
func literalFields(literal *ast.CompositeLit) map[string]string {
	fields := map[string]string{}
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			fields[types.ExprString(pair.Key)] = types.ExprString(pair.Value)
		}
	}
	return fields
}
