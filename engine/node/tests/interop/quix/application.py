"""A Quix Streams application with its defaults. It commits after each record."""

import sys

from quixstreams import Application

_, _, bootstrap, name = sys.argv
application = Application(
    broker_address=bootstrap,
    consumer_group="readers",
    auto_offset_reset="earliest",
    auto_create_topics=False,
    commit_every=1,
)
records = application.dataframe(application.topic(name, value_deserializer="str"))
records.update(lambda value: print(value, flush=True))
application.run()
