package adminapi

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// hindrances asks all workers what keeps them from their work.
func (s *Server) hindrances(ctx context.Context) (all []control.Hindrance, missing []Missing, err error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/workers").to(everybody), s.itself)
	for _, p := range parts {
		all = append(all, p.list.Hindrances...)
	}
	return all, missing, err
}

// hindranceTroubles tells of each transaction once: several workers read the same topic. Effects are the waits that other troubles may cause.
func hindranceTroubles(all []control.Hindrance) (causes, effects []Trouble) {
	told := map[string]bool{}
	for i := range all {
		h := &all[i]
		if told[h.What] {
			continue
		}
		told[h.What] = true
		t := Trouble{Kind: TroubleKind(h.Kind), What: h.What, Why: h.Why, Since: h.Since, Advice: h.Advice}
		switch h.Kind {
		case control.HindranceLimit, control.HindranceClientsWait, control.HindranceClientsFail, control.HindranceTimersWait, control.HindranceTimersOvertake,
			control.HindranceLargeState, control.HindranceTableLoads:
			effects = append(effects, t)
		default:
			causes = append(causes, t)
		}
	}
	return causes, effects
}
