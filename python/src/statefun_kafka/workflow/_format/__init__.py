"""The stored format. Runs outlive releases, so a change here must leave stored runs and their keys as they are."""
