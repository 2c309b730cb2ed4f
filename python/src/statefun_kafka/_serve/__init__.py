"""Serves an application: loads its file, starts processes, takes requests, and runs their calls."""
