"""Runs the loads of train.py on an ordinary build. No package can be built if one of them fails."""
import os
import pathlib
import tempfile

import train

with tempfile.TemporaryDirectory(prefix="maroon-train-") as directory:
    train.load(pathlib.Path(os.environ["BUILD"]), pathlib.Path(directory))
