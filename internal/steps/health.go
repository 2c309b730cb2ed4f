package steps

import "errors"

// errStuck names no step, because everybody may ask a health check. The log and the status do.
var errStuck = errors.New("goroutines of a step are stuck in all of its places: restart this process")

// Health returns an error while a step cannot run here until the process is restarted. The Server may be nil.
func (s *Server) Health() error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, step := range s.steps {
		if step.stuck > 0 && step.stuck >= step.Concurrent {
			return errStuck
		}
	}
	return nil
}
