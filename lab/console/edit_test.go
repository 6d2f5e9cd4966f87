package console

import "testing"

func TestEditsOfAPage(t *testing.T) {
	const conf, edit = "a {\n}\nb {\n  x\n  c {\n  }\n}\n", "```console\nlb1# keepmesh config edit\n```\n"
	for block, want := range map[string]string{
		"```diff\n+new\n b {\n+one\n   c {\n+two\n```\n": "a {\n}\nnew\nb {\none\n  x\n  c {\ntwo\n  }\n}\n",
		"```conf\nd {\n}\n```\n":                         conf + "d {\n}\n",
		"```diff\n b {\n a {\n+one\n```\n":               "",
	} {
		got, err := Parse("```diff\n+earlier\n```\n" + block + edit)[0].Edit.Apply(conf)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q and %v, want %q", block, got, err, want)
		}
	}
}
