package load

import (
	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"

	own "github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
)

// webNamespace is that of callers who are requests of web clients. They are answered with the entry about their command.
const webNamespace = "statefun.http"

func answerWebClient(ctx statefun.Context, e history.Entry) {
	if caller := ctx.Caller(); caller != nil && caller.FunctionType.GetNamespace() == webNamespace {
		ctx.Send(statefun.MessageBuilder{Target: *caller, Value: e, ValueType: entryType})
	}
}

func replyToWebClient(ctx *own.Context, e history.Entry) error {
	caller, present := ctx.Caller()
	if !present {
		return nil
	}
	namespace, _, err := caller.Type.Split()
	if err == nil && namespace == webNamespace {
		ctx.Reply(Entries.Of(e))
	}
	return err
}
