package confmerge

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdviceForASettingInACommentWorks(t *testing.T) {
	files := func(prefix string) []File {
		const form = "global_defs {\n%smetrics_listen 10.0.0.%d:7981\n}\n"
		return filesOf(fmt.Sprintf(form, prefix, 1)+instanceWith(""), fmt.Sprintf(form, prefix, 2)+instanceWith(""))
	}
	if _, err := Merge(files("#keepmesh: ")); !strings.Contains(fmt.Sprint(err), "remove `#keepmesh:` before metrics_listen") {
		t.Errorf("got %v", err)
	}
	mergeKeepingModels(t, files(""))
}
