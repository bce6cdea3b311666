"""Sends each run to an OpenTelemetry collector as a trace: its waiting, its attempts, and the steps that follow it.

The leader makes a run's spans from its record when the run has ended. Their ids follow from the run's identity, so a
new leader arrives at the ids that the old one gave to the run's processes. Only a span from outside the run is stored:
that of the request with the trigger, and those of the parents with their runs.

Only `exporter.py` and `tracer.py` import the SDK, and they are only loaded if a collector is configured."""
