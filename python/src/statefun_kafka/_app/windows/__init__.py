"""Windows by the time of the event. They are ordinary states and timers, in the form that docs/reference/sdk.md gives."""
