package alerting

import (
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// verdictKey is the gossip key of the reporter's last verdict. The other nodes show it without
// polling the status themselves.
const verdictKey = "verdict"

// maxVerdictSize fits into a gossip value, in bytes.
const maxVerdictSize = 500

// shareVerdict gossips and shows the result of a poll.
func (s *Service) shareVerdict(text string) {
	text = strings.ToValidUTF8(text[:min(len(text), maxVerdictSize)], "")
	_ = s.host.Publish(verdictKey, []byte(text)) // it fails without a mesh, where nobody needs it
	s.showVerdict(text)
}

// followVerdict shows the verdict of another reporter, once it has one.
func (s *Service) followVerdict(reporter string) {
	_ = s.host.Publish(verdictKey, nil) // it would be outdated when this node is the reporter again
	if text := s.host.PeerValues(verdictKey)[reporter]; len(text) > 0 {
		s.showVerdict(string(text))
	}
}

func (s *Service) showVerdict(text string) {
	if text != s.shownVerdict && s.ctx.Err() == nil {
		s.shownVerdict = text
		s.set.ShowVerdict(termtext.Line(text))
	}
}
