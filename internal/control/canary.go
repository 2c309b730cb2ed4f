package control

// HindranceCanaryEnded is the kind of hindrance of a canary that has ended by itself: the worker no longer calls what its module names.
const HindranceCanaryEnded = "canary-ended"

// HindranceCanaryDown is that of a canary that cannot be reached or fails every call, and has not ended yet.
const HindranceCanaryDown = "canary-down"
