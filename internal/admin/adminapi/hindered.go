package adminapi

import (
	"context"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// hindrances asks all workers what keeps them from their work, and for their notes and versions.
func (s *Server) hindrances(ctx context.Context) (all WorkerList, missing []Missing, err error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/workers").to(everybody), s.itself)
	for _, p := range parts {
		all.addFindings(&p.list)
		if i := slices.IndexFunc(p.list.Workers, func(m control.Member) bool { return m.Self }); i >= 0 {
			all.Workers = append(all.Workers, p.list.Workers[i])
		}
	}
	return all, missing, err
}

// addFindings adds the hindrances, holdups and notes of one worker. A cycle that slows several is named once.
func (l *WorkerList) addFindings(one *WorkerList) {
	l.Hindrances = append(l.Hindrances, one.Hindrances...)
	l.Holdups.Waits, l.Holdups.Holders = append(l.Holdups.Waits, one.Holdups.Waits...), append(l.Holdups.Holders, one.Holdups.Holders...)
	for _, note := range one.Notes {
		if !slices.ContainsFunc(l.Notes, func(other control.Note) bool { return other.What == note.What }) {
			l.Notes = append(l.Notes, note)
		}
	}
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
