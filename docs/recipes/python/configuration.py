"""Gives a setting its default, unless it has a value. Then prints the setting."""

import quorate

quorate.put_if_unchanged("config/color", b"blue", None)
value, etag = quorate.get("config/color")
print(f"{value.decode(errors='replace')} at offset {etag.strip('"')}" if etag else "the key was deleted")
