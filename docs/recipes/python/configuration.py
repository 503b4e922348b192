"""Gives a setting its default, unless it has a value. Then prints the setting."""

import sys

from store import Reader, Writer

KEY = "config/color"

Writer().put(KEY, "blue", {"quorate.if.absent": "1"})
with Reader(KEY) as reader:
    entry = reader.get(KEY)
sys.stdout.reconfigure(errors="backslashreplace")
print(f"{entry.value} at offset {entry.offset}" if entry else "the key was deleted")
