"""The bytes between a worker and a function: protobuf has those of one call, and frames those of many calls in a request."""
