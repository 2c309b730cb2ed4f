package services

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Refuse is for a proxy before other brokers than the development broker. It takes out of a request what the service refuses,
// and changes what the service changes without a word. The rest goes to the brokers, and refusals is called with their
// answer, to which it adds what they were not asked for. It is nil when nothing was refused.
func (p Profile) Refuse(req kmsg.Request) (refusals func(kmsg.Response)) {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		return p.refuseTopics(req)
	case *kmsg.IncrementalAlterConfigsRequest:
		return p.refuseChanges(req)
	}
	return nil
}

func (p Profile) refuseTopics(req *kmsg.CreateTopicsRequest) func(kmsg.Response) {
	var refused []kmsg.CreateTopicsResponseTopic
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.CreateTopicsRequestTopic) bool {
		err, text := p.judge(&t)
		if err == nil {
			return false
		}
		answer := kmsg.NewCreateTopicsResponseTopic()
		answer.Topic, answer.ErrorCode = t.Topic, err.Code
		if text != "" {
			answer.ErrorMessage = &text
		}
		refused = append(refused, answer)
		return true
	})
	for i := range req.Topics {
		p.change(&req.Topics[i])
	}
	if refused == nil {
		return nil
	}
	return func(resp kmsg.Response) {
		created := resp.(*kmsg.CreateTopicsResponse)
		created.Topics = append(created.Topics, refused...)
	}
}

func (p Profile) refuseChanges(req *kmsg.IncrementalAlterConfigsRequest) func(kmsg.Response) {
	var refused []kmsg.IncrementalAlterConfigsResponseResource
	req.Resources = slices.DeleteFunc(req.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) bool {
		for _, setting := range r.Configs {
			err, text := p.judgeSetting(setting.Name, setting.Value)
			if err == nil {
				continue
			}
			answer := kmsg.NewIncrementalAlterConfigsResponseResource()
			answer.ResourceType, answer.ResourceName = r.ResourceType, r.ResourceName
			answer.ErrorCode, answer.ErrorMessage = err.Code, &text
			refused = append(refused, answer)
			return true
		}
		return false
	})
	if refused == nil {
		return nil
	}
	return func(resp kmsg.Response) {
		changed := resp.(*kmsg.IncrementalAlterConfigsResponse)
		changed.Resources = append(changed.Resources, refused...)
	}
}
