package config

import (
	"slices"
	"strings"
)

// CheckSyntax returns the problems of a configuration's statements and braces as the node nodeID
// reads them. Unlike Load it does not check that blocks are complete, or anything on this host.
func CheckSyntax(src Source, nodeID string, others ...string) []Problem {
	opt := Options{NodeID: nodeID, Others: others}
	p, problems, err := parse(src, &opt, false)
	if err != nil {
		return unreadable(src, err, Fatal)
	}
	if p.damaged {
		p.followStructure(src, &opt)
		*problems = dropExplained(*problems)
	}
	sortProblems(*problems, p.r.order)
	return *problems
}

// CheckForWitness returns the problems of a pushed configuration that concern a witness. Its errors are in the
// witness's own @id lines, which no other node reads: unknown keywords, and the settings with which it delivers
// alarms. In a shared line, an error in those settings is a warning, because the other nodes decide whether it
// is new. They also validate the rest, which may be incomplete without their @id lines.
func CheckForWitness(src Source, nodeID string, others ...string) []Problem {
	files := map[string][]string{}
	isOwnLine := func(at Pos) bool {
		if files[at.File] == nil {
			text, _ := src.Read(at.File) // the parser has just read it
			files[at.File] = strings.Split(text, "\n")
		}
		lines := files[at.File]
		return int(at.Line) <= len(lines) && slices.Index(strings.Fields(lines[at.Line-1]), "@"+nodeID) == 0
	}
	var problems []Problem
	for _, p := range CheckSyntax(src, nodeID, others...) {
		isUnreadable := p.Pos.Line == 0
		switch {
		case p.Severity != Error:
		case isUnreadable, isOwnLine(p.Pos) && (p.Kind == KindUnknownKeyword || concernsAlarms(&p)):
			problems = append(problems, p)
		case concernsAlarms(&p):
			p.Severity, p.Code = Warning, OursOnly
			problems = append(problems, p)
		}
	}
	return problems
}

func concernsAlarms(p *Problem) bool {
	isKeyword := func(prefix string) bool { return strings.HasPrefix(p.Keyword, prefix) }
	return head(p.Path) == "global_defs" && slices.ContainsFunc([]string{"notify_alarm", "notification_email", "smtp_"}, isKeyword)
}
