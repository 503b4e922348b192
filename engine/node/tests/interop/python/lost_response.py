"""Runs a recipe whose producer sends each write twice, as it does after a lost response."""

import os
import runpy
import sys

recipe = sys.argv[1]
sys.path.insert(0, os.path.dirname(recipe))

from store import Writer


def put_twice(*arguments, put=Writer.put):
    put(*arguments)
    return put(*arguments)


Writer.put = put_twice
runpy.run_path(recipe)
