"""Maps: states with one row for each entry, of which a call gets only the entries that it reads."""
