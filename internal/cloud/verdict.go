package cloud

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// verdictTime is how long a push waits for the first check of a changed instance. A slower provider
// is not the version's fault.
const verdictTime = 15 * time.Second

// Verdict returns why the provider refuses to move an instance's addresses to this node, or nil. A
// provider that is unreachable, slow or throttled refuses nothing. isPending means that the active
// configuration has yet to be checked.
func (s *Service) Verdict(instance string) (isPending bool, refusal error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.unitOf(instance)
	if u == nil {
		return false, nil
	}
	for _, p := range u.parts {
		if p.Instance.Instance != instance {
			continue
		}
		if refusal = firstRefusal(p.unfit(), p.backend.err, u.refusal()); refusal != nil {
			return false, refusal
		}
		isUnreachable := p.backend.err != nil
		isPending = isPending || (p.backend.checked < u.generation && !isUnreachable)
	}
	return isPending && time.Since(u.created) < verdictTime, nil
}

func firstRefusal(errs ...error) error {
	at := slices.IndexFunc(errs, func(err error) bool {
		e := provider.As(err, false)
		return e != nil && e.IsRefusal()
	})
	if at < 0 {
		return nil
	}
	return errs[at]
}
