"""Runs the code of one run against its journal. This layer knows neither states nor incoming messages."""
