"""Recognizes the ids to which a worker gives the batches of a partition."""

import re
import struct
from functools import lru_cache

_ENDING = re.compile(r"-([0-9]+)\.[0-9a-z]{10,13}\Z")
_SEED, _MULTIPLIER, _32_BITS = 0x9747B28C, 0x5BD1E995, 0xFFFFFFFF


@lru_cache(maxsize=256)
def is_partition_id(id: str) -> bool:
    """Whether a worker has made the id, such as orders-7.bf251e5a7yw.

    A program's own id can have the same form. But the worker chooses the ending so that the id has
    a multiple of four bytes, and Kafka's hash of the id equals the partition.
    """
    ending = _ENDING.search(id)
    if ending is None:
        return False
    data = id.encode(errors="replace")
    return len(data) % 4 == 0 and ending[1] == str(_murmur2(data))


def _murmur2(words: bytes) -> int:
    hashed = _SEED ^ len(words)
    for (word,) in struct.iter_unpack("<I", words):
        mixed = word * _MULTIPLIER & _32_BITS
        hashed = (hashed * _MULTIPLIER ^ (mixed ^ mixed >> 24) * _MULTIPLIER) & _32_BITS
    hashed = (hashed ^ hashed >> 13) * _MULTIPLIER & _32_BITS
    return (hashed ^ hashed >> 15) & 0x7FFFFFFF
