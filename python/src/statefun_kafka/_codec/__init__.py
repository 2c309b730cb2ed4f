"""The JSON codec for the classes of a program.

The module write turns a value into JSON, and round_trips makes sure that it comes back as it is. The module read takes the JSON of other
programs: annotations turns a class into shapes, with objects, unions and scalars, and shortcuts spares most messages the walk through them.
The module kept stores the values of workflows so that they never change, with slots, leaves and sets.
"""
