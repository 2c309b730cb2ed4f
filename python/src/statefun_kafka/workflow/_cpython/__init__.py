"""All code that reads frames or bytecode, and that a new version of Python can therefore break."""
