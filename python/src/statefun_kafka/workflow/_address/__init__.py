"""Handles the messages of one address: it reads the states, drives the run, and writes the answer."""
