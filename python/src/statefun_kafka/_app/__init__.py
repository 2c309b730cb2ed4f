"""What a program is written with: the application, the context of a function, its state and its messages."""
