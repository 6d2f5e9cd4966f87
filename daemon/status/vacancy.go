package status

import (
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// Vacancy is an instance whose addresses have no known holder.
type Vacancy struct {
	Instance  string   `json:"instance"`
	Addresses []string `json:"addresses"`
	Held      string   `json:"held"` // ByNobody or ByUnknown
}

// Vacancies returns the instances that have addresses, but no known holder.
func (s *Status) Vacancies() (out []Vacancy) {
	for i := range xslices.Refs(s.Instances) {
		if i.IsVacant() {
			out = append(out, Vacancy{Instance: i.Name, Addresses: i.Addresses(), Held: i.Held})
		}
	}
	return out
}

// IsVacant reports whether the instance has addresses, but no known holder.
func (i *Instance) IsVacant() bool {
	return (i.Held == ByNobody || i.Held == ByUnknown) && len(i.VIPs)+len(i.ExcludedVIPs) > 0
}

// maxVacantAddresses limits the addresses that the text of a Vacancy names.
const maxVacantAddresses = 8

func (v Vacancy) String() string {
	subject := phrase.Either(v.Held == ByUnknown, "no reachable node", "nobody")
	return subject + " holds " + phrase.FirstOf(v.Addresses, maxVacantAddresses) + " (" + v.Instance + ")"
}
