"""The advice for a text that stands where the class of a topic belongs."""

import pytest

import statefun_kafka as sf


def test_a_description_is_not_offered_as_the_field_of_the_id():
    with pytest.raises(ValueError, match=r"give the class, or only the name of the topic$"):
        sf.Topic("orders", "All orders of the shop")
