"""The parts of applications/every_type.py: values, the two schemas, and the cluster that runs them."""
