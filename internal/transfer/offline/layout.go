package offline

import (
	"context"
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// CheckLayout refuses a changelog that somebody has given more partitions. An address may have one state in two of them: whoever reads both
// cannot tell which one counts, and what is written now would lie beside what a rescale keeps.
func (a *Application) CheckLayout(ctx context.Context, changelog string, partitions int32) error {
	err := cluster.New(a.Admin).CheckLayout(ctx, changelog, partitions)
	if _, ok := errors.AsType[*cluster.MisplacedError](err); ok {
		return fmt.Errorf("%w: %w", a.refused, err)
	}
	return err
}
